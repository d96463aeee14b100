package revocationlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaulttest"
)

// freeze stores a log of n segments with one entry each, as release 0.22.0 does.
func (f *fixture) freeze(n int, ttl time.Duration) {
	f.t.Helper()
	for i, key := range numbered("frozen", n) {
		f.overwrite(strconv.Itoa(i), fmt.Sprintf(`{"v":1,"log":"x","n":%d,"writes":[{"tag":"t","entries":["token 0 %d %s"]}]}`, i, time.Now().Add(ttl).Unix(), key))
	}
	f.overwrite("head", fmt.Sprintf(`{"v":1,"log":"x","n":%d,"writes":[{"tag":"t"}]}`, n))
}

func (f *fixture) gauge(name string) float64 {
	f.t.Helper()
	return testutil.MetricSum(f.t, f.metrics, "signet_revocation_log_"+name)
}

func TestFullLogDropsNothing(t *testing.T) {
	run(t, func(f *fixture) {
		ctx, keys := f.t.Context(), numbered("a", 24)
		f.add(time.Hour, keys[:16]...)
		expect.Equal(f.t, "use of two buckets", f.gauge("used_ratio"), 2.0/3)
		f.add(time.Hour, keys[16:]...)
		expect.Equal(f.t, "use of all", f.gauge("used_ratio"), 1)
		expect.Equal(f.t, "usable", f.gauge("usable"), 0)

		_, err := f.Append(ctx, change(24*time.Hour, "queued"))
		f.wantError(err, ErrFull)
		f.wantError(f.Flush(ctx), ErrFull)
		expect.Equal(f.t, "keys", f.keys(), keys)

		at := time.Now()
		_, err = f.Append(ctx, Change{KIDs: []string{kid}, LogoutAll: at})
		f.must(err)
		expect.Equal(f.t, "kids", f.read().KIDs(), []string{kid})
		expect.Equal(f.t, "logout of all users", f.read().LogoutAll(), at.UnixMilli())

		writes := f.vault.Calls("write", path+"/head")
		f.runFor(time.Minute)
		expect.Equal(f.t, "writes while it is full", f.vault.Calls("write", path+"/head"), writes)
		f.runFor(time.Hour)
		expect.Equal(f.t, "keys once there is room", f.keys(), []string{"queued"})
	})
}

func TestExpiredEntryFreesItsRoom(t *testing.T) {
	run(t, func(f *fixture) {
		f.add(time.Minute, "brief")
		f.add(time.Hour, numbered("a", 23)...)
		expect.Equal(f.t, "full", f.Full(), true)

		time.Sleep(2 * time.Minute)
		f.add(time.Hour, "b")
	})
}

// No bucket is full then, although the log nearly is.
func TestGaugeCountsBucketsThatHaveALittleRoom(t *testing.T) {
	run(t, func(f *fixture) {
		for _, prefix := range []string{"a", "b", "c"} {
			f.add(time.Minute, prefix)
			f.add(24*time.Hour, numbered(prefix, 7)...)
		}
		f.runFor(time.Hour)
		expect.Equal(f.t, "use", f.gauge("used_ratio"), 2.0/3)
	})
}

func TestSecretsAreReused(t *testing.T) {
	run(t, func(f *fixture) {
		f.add(24*time.Hour, "lasting")
		for range 20 {
			f.add(time.Minute, numbered("a", 6)...)
			time.Sleep(2 * time.Minute)
		}
		expect.Equal(f.t, "segments", f.read().segment.Number, 1)
		expect.Equal(f.t, "keys", f.keys(), []string{"lasting"})
	})
}

func TestFrozenSegmentsMoveIntoBucketsWhenTheSlotsAreUsedUp(t *testing.T) {
	run(t, func(f *fixture) {
		f.freeze(slots-1, time.Hour)
		f.add(time.Hour, numbered("a", 18)...)
		expect.Equal(f.t, "keys", f.keys(), slices.Concat(numbered("a", 18), numbered("frozen", slots-1)))
	})
}

func TestNewBucketReplacesWhatIsNotPartOfTheLog(t *testing.T) {
	for name, slot := range map[string]string{
		"garbled":     "[]",
		"another log": fmt.Sprintf(`{"v":1,"log":"y","n":%d,"writes":[{"tag":"t"}]}`, slots),
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.overwrite("0", slot)
				f.add(time.Hour, "a", "b")
				expect.Equal(f.t, "keys", f.keys(), []string{"a", "b"})
			})
		})
	}
}

func TestFailedMergeIsNotTakenForDamage(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*fixture)
		want    error
	}{
		"reading a new bucket's slot": {func(f *fixture) { f.failReads("0") }, vaultapi.ErrUnavailable},
		"writing a new bucket":        {func(f *fixture) { f.failSegmentWrites(vaultapi.ErrUnavailable) }, vaultapi.ErrUnavailable},
		"reading the oldest segment": {func(f *fixture) {
			f.freeze(slots-1, time.Hour)
			f.failReads("0")
		}, vaultapi.ErrUnavailable},
		"other writers always come first": {func(f *fixture) {
			f.add(time.Hour, "a", "b")
			f.failSegmentWrites(vaultapi.ErrBadRequest)
		}, vaultapi.ErrBadRequest},
		"the head is older than its slot": {func(f *fixture) {
			f.overwrite("0", fmt.Sprintf(`{"v":1,"log":"x","n":%d,"writes":[{"tag":"t"}]}`, slots))
		}, vaultapi.ErrConflict},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.freeze(0, time.Hour)
				c.prepare(f)

				_, err := f.Append(f.t.Context(), change(time.Hour, "x", "y"))

				f.wantError(err, c.want)
				expect.Equal(f.t, "unreadable", errors.Is(err, ErrUnreadable), false)
			})
		})
	}
}

func TestMergeKeepsTheLatestTimeAndExpiryOfAKey(t *testing.T) {
	run(t, func(f *fixture) {
		for _, e := range []Entry{{At: 2, TTL: time.Minute}, {At: 1, TTL: time.Hour}, {At: 1, TTL: time.Minute}} {
			e.Kind, e.Key = "sessions", "a"
			_, err := f.Append(f.t.Context(), Change{Entries: []Entry{e}})
			f.must(err)
		}
		f.add(time.Hour, "b")
		time.Sleep(30 * time.Minute)

		other := f.open()
		f.must(other.Sync(f.t.Context(), 1))
		at, _ := other.Lookup("a")
		expect.Equal(f.t, "time", at, 2)
	})
}

// bucket.go lists what release 0.22.0 would lose otherwise.
func TestBucketIsSafeBesidePreviousRelease(t *testing.T) {
	run(t, func(f *fixture) {
		const size = 32
		f.Log = f.open(func(c *Config) { c.SegmentSize = size })
		f.add(time.Minute, numbered("a", size-2)...)
		writes := len(f.read().segment.Writes)
		expect.Equal(f.t, "number of a head without buckets", f.Head().segment.Number, 0)

		f.add(time.Minute, "b")
		first, err := f.load(f.t.Context(), "0")
		f.must(err)
		f.add(time.Minute, "c", "d", "e", "f")
		expect.Equal(f.t, "size of the head after four writes", f.read().segment.size(), 1)
		for _, c := range []struct{ entries, want int }{{size - 2, size - 1}, {1, 1}} {
			_, err = f.Append(f.t.Context(), change(time.Minute, numbered(fmt.Sprint(c.entries), c.entries)...))
			f.must(err)
			expect.Equal(f.t, "size of a head that lists buckets", f.read().segment.size(), c.want)
		}

		time.Sleep(time.Hour)
		f.must(f.Erase(f.t.Context()))
		last, err := f.load(f.t.Context(), "0")
		f.must(err)
		expect.Equal(f.t, "writes", len(last.Writes), writes)
		expect.Equal(f.t, "the tag has stayed", last.Writes[0].Tag == first.Writes[0].Tag, false)
		expect.Equal(f.t, "an entry keeps the bucket", strings.Contains(f.stored(), `"entries":["session 0 9999999999 s:keep"]`), true)
	})
}

// A standby serves one secret from an older copy.
type standby struct {
	*vaulttest.Fake

	stale *vaulttest.Fake
	name  string
	reads int // how many more are stale
}

func (f *fixture) standby(name string, reads int) *standby {
	stale := vaulttest.New(nil)
	stale.RestoreSecrets(f.vault.Secrets())
	return &standby{Fake: f.vault, stale: stale, name: name, reads: reads}
}

func (s *standby) Read(ctx context.Context, p string, out any) (vaultapi.Meta, error) {
	if p == path+"/"+s.name && s.reads > 0 {
		s.reads--
		return s.stale.Read(ctx, p, out)
	}
	return s.Fake.Read(ctx, p, out)
}

func TestWriterThroughLaggingStandbyLosesNothing(t *testing.T) {
	for _, name := range []string{"head", "0"} {
		for _, earlier := range []int{0, 1, 3} {
			t.Run(fmt.Sprint(name, " after ", earlier), func(t *testing.T) {
				run(t, func(f *fixture) {
					keys := numbered("a", 6)
					f.add(time.Hour, keys[:earlier]...)
					lagging := f.standby(name, 2)
					f.add(time.Hour, keys[earlier:]...)

					_, err := f.open(func(c *Config) { c.Vault = lagging }).Append(f.t.Context(), change(time.Hour, "b", "c"))
					f.must(err)
					expect.Equal(f.t, "keys", slices.Compact(f.keys()), append(keys, "b", "c"))
				})
			})
		}
	}
}
