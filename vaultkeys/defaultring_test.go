package vaultkeys_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys"
	"signet/vaultkeys/transitparams"
	"signet/vaultkeys/vaulttest"
)

type fakeRingStore struct {
	name      string
	published map[string]time.Time
	err       error
}

func (s *fakeRingStore) Load(context.Context) (string, map[string]time.Time, error) {
	return s.name, s.published, s.err
}

func (s *fakeRingStore) Save(_ context.Context, name string, published map[string]time.Time) error {
	if s.err == nil {
		s.name, s.published = name, published
	}
	return s.err
}

// newDefaultRing returns the DefaultRing of a replica that has read the record, but does not serve
// the named rings yet.
func newDefaultRing(t *testing.T, now func() time.Time, store *fakeRingStore, names string) *vaultkeys.DefaultRing {
	t.Helper()
	var rings []vaultkeys.RingConfig
	for name := range strings.FieldsSeq(names) {
		algorithm := signer.ES256
		if name == "hs" {
			algorithm = signer.HS256
		}
		rings = append(rings, ring(name, algorithm))
	}

	f := newReplica(newClock(), vaulttest.New(now), func(c *vaultkeys.RingsConfig) { c.Now = now }, rings)
	d := vaultkeys.NewDefaultRing(f.rings, store)
	d.Load(t.Context())
	return d
}

func runOnce(t *testing.T, d *vaultkeys.DefaultRing) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := d.Run(ctx); err != nil {
		t.Fatal(err)
	}
}

func TestDefaultRing(t *testing.T) {
	t.Parallel()
	const almost = publishDelay - time.Second
	// A step advances the clock, and then restarts the replica if it lists rings.
	type step struct {
		after       time.Duration
		rings, want string
	}

	for name, steps := range map[string][]step{
		"first installation":      {{0, "a b", "a"}, {0, "b a", "b"}},
		"added at the top":        {{0, "a", "a"}, {0, "b a", "a"}, {almost, "", "a"}, {time.Second, "", "b"}},
		"HS256 added at the top":  {{0, "a", "a"}, {0, "hs a", "a"}, {publishDelay, "", "hs"}},
		"two added at the top":    {{0, "a", "a"}, {0, "c b a", "a"}},
		"restart during the wait": {{0, "a", "a"}, {0, "b a", "a"}, {almost, "b a", "a"}, {time.Second, "", "b"}},
		"moved up too early":      {{0, "a", "a"}, {0, "a b", "a"}, {almost, "b a", "a"}, {time.Second, "", "b"}},
		"moved up, and back":      {{0, "a", "a"}, {0, "a b", "a"}, {publishDelay, "b a", "b"}, {0, "a b", "a"}},
		"second migration":        {{0, "a", "a"}, {0, "b a", "a"}, {publishDelay, "", "b"}, {0, "c a b", "b"}},
		"exported key replaced":   {{0, "a other", "a"}, {publishDelay, "a2 other", "a2"}, {0, "a2 other", "a2"}},
		"removed and added again": {{0, "a b", "a"}, {0, "a", "a"}, {publishDelay, "b a", "a"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			clock, store := newClock(), &fakeRingStore{}
			var d *vaultkeys.DefaultRing
			for i, s := range steps {
				clock.Advance(s.after)
				if s.rings != "" {
					d = newDefaultRing(t, clock.Now, store, s.rings)
					if d.Name() != s.want {
						t.Fatalf("step %d: got %s at startup, want %s", i, d.Name(), s.want)
					}
				}

				runOnce(t, d)
				if d.Name() != s.want {
					t.Fatalf("step %d: got %s, want %s", i, d.Name(), s.want)
				}
			}
		})
	}
}

func TestRingWaitsFromItsPublication(t *testing.T) {
	t.Parallel()
	clock := newClock()
	d := newDefaultRing(t, clock.Now, &fakeRingStore{name: "a"}, "b a")

	clock.Advance(publishDelay) // as if Vault were sealed
	runOnce(t, d)

	expect.Equal(t, "default ring", d.Name(), "a")
}

func TestRingWaitsForEveryReplica(t *testing.T) {
	t.Parallel()
	clock, store := newClock(), &fakeRingStore{}
	start := func(rings string) *vaultkeys.DefaultRing {
		d := newDefaultRing(t, clock.Now, store, rings)
		runOnce(t, d)
		return d
	}
	after := func(elapsed time.Duration, replicas ...*vaultkeys.DefaultRing) (names string) {
		clock.Advance(elapsed)
		for _, d := range replicas {
			runOnce(t, d)
			names += d.Name()
		}
		return names
	}

	old, first, second := start("a"), start("b a"), start("b a")
	expect.Equal(t, "while a replica lacks the ring", after(publishDelay, old, first, second), "aaa")
	expect.Equal(t, "just before the delay has passed again", after(publishDelay-time.Second, second, first), "aa")

	store.err = errors.New("down")
	expect.Equal(t, "without the record", after(time.Second, first, second), "aa")
	store.err = nil
	expect.Equal(t, "with the record", after(0, first, second), "bb")
	expect.Equal(t, "after an old replica has returned", after(0, old, first, second), "abb")
}

// A replica that still has the exported key's ring must not hand the default back to the ring that
// had it before.
func TestExportedKeyIsReplacedDuringRollingRestart(t *testing.T) {
	t.Parallel()
	clock, store := newClock(), &fakeRingStore{name: "other"}
	old := newDefaultRing(t, clock.Now, store, "a other")
	runOnce(t, old)
	clock.Advance(publishDelay)
	runOnce(t, old)

	for range 2 {
		d := newDefaultRing(t, clock.Now, store, "a2 other")
		runOnce(t, d)
		runOnce(t, old)
		runOnce(t, d)
		runOnce(t, old)
		expect.Equal(t, "default ring", d.Name(), "a2")
	}
}

func TestDefaultRingWithoutRedis(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		second      signer.Algorithm
		gap, waited time.Duration // from the second key's creation to the first key's, and then to now
		want        string
	}{
		"added at the top":   {second: signer.ES256, gap: publishDelay, waited: publishDelay - time.Second, want: "second"},
		"old enough":         {second: signer.ES256, gap: publishDelay, waited: publishDelay, want: "first"},
		"first installation": {second: signer.ES256, want: "first"},
		"another algorithm":  {second: signer.ES384, gap: publishDelay, want: "first"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, nil, ring("second", c.second))
			f.Advance(c.gap)
			f.vault.CreateKey("first", transitparams.Of(signer.ES256, 0).KeyType)
			f.Advance(c.waited)
			f = newReplica(f.Clock, f.vault, nil, []vaultkeys.RingConfig{ring("first", signer.ES256), ring("second", c.second)})
			d := vaultkeys.NewDefaultRing(f.rings, &fakeRingStore{err: errors.New("down")})

			d.Load(t.Context())
			f.load(t)

			expect.Equal(t, "default ring", d.Name(), c.want)
		})
	}
}

func TestDefaultRingDuringRedisFaults(t *testing.T) {
	t.Parallel()
	clock := newClock()
	store := &fakeRingStore{name: "a", err: errors.New("down")}
	d := newDefaultRing(t, clock.Now, store, "b a")
	runOnce(t, d)
	expect.Equal(t, "default ring without the record", d.Name(), "b")

	store.err = nil
	runOnce(t, d)
	expect.Equal(t, "default ring after the outage", d.Name(), "a")

	*store = fakeRingStore{}
	runOnce(t, d)
	expect.Equal(t, "default ring after a data loss and a restart", newDefaultRing(t, clock.Now, store, "b a").Name(), "a")
}
