package revocationlog

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"signet/testutil/expect"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaulttest"
)

// before runs fn once, just before the first request for which match is true.
func (f *fixture) before(match func(op, path string) bool, fn func()) {
	f.vault.Hook(func(_ context.Context, op, path string) {
		if match(op, path) {
			f.vault.Hook(nil)
			fn()
		}
	})
}

func TestMergeWhoseHeadComesSecondLosesNothing(t *testing.T) {
	for name, earlier := range map[string]int{"into a new bucket": 1, "into a listed bucket": 3} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.add(time.Hour, numbered("a", earlier)...)
				f.before(func(op, path string) bool { return op == "write" && strings.HasSuffix(path, "/head") }, func() {
					_, err := f.open().Append(f.t.Context(), change(time.Hour, "b"))
					f.must(err)
				})

				f.add(time.Hour, "c")

				expect.Equal(f.t, "keys", slices.Compact(f.keys()), append(numbered("a", earlier), "b", "c"))
			})
		})
	}
}

func TestReplaceKeepsBucketThatIsAddedMeanwhile(t *testing.T) {
	run(t, func(f *fixture) {
		f.add(time.Hour, "a")
		f.before(func(_, path string) bool { return strings.Contains(path, "/metadata/") }, func() { f.add(time.Hour, "b") })

		f.must(f.open().Replace(f.t.Context()))

		expect.Equal(f.t, "keys", f.keys(), []string{"a", "b"})
	})
}

// A distantVault delays each request and each response.
type distantVault struct {
	*vaulttest.Fake

	delay time.Duration
}

func (v distantVault) Read(ctx context.Context, path string, out any) (vaultapi.Meta, error) {
	time.Sleep(v.delay)
	defer time.Sleep(v.delay)
	return v.Fake.Read(ctx, path, out)
}

func (v distantVault) Write(ctx context.Context, path string, in, out any) (vaultapi.Meta, error) {
	time.Sleep(v.delay)
	defer time.Sleep(v.delay)
	return v.Fake.Write(ctx, path, in, out)
}

func TestDistantWriterGetsItsTurn(t *testing.T) {
	run(t, func(f *fixture) {
		const requestDeadline = 3 * time.Second
		end := time.Now().Add(time.Minute)
		var writers sync.WaitGroup
		for i, roundTrip := range []time.Duration{time.Millisecond, time.Millisecond, time.Millisecond, time.Millisecond, 120 * time.Millisecond} {
			log := f.open(func(c *Config) { c.Vault, c.Slots, c.SegmentSize = distantVault{f.vault, roundTrip / 2}, 0, 0 })
			writers.Go(func() {
				for n := 0; time.Now().Before(end); n++ {
					start := time.Now()
					_, err := log.Append(f.t.Context(), change(time.Hour, strconv.Itoa(1000*i+n)))
					if took := time.Since(start); err != nil || took > requestDeadline {
						f.t.Errorf("with a round trip of %s, write %d took %s: %v", roundTrip, n, took, err)
						return
					}
				}
			})
		}
		writers.Wait()
	})
}

func TestTurnThatCannotBeReadIsIgnored(t *testing.T) {
	run(t, func(f *fixture) {
		f.failReads(turnName)
		f.askForTurn(f.t.Context())
		f.add(time.Hour, "a")
		expect.Equal(f.t, "turns", f.vault.Calls("write", path+"/"+turnName), 0)
	})
}
