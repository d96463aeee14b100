package revocationlog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaulttest"
)

const (
	path  = "signet-revocations/data/log"
	slots = 12
)

// A fixture is a log of three buckets with eight entries each. It needs a synctest bubble.
type fixture struct {
	*Log

	t       *testing.T
	vault   *vaulttest.Fake
	metrics *prometheus.Registry
}

func run(t *testing.T, test func(*fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, vault: vaulttest.New(nil), metrics: prometheus.NewRegistry()}
		f.Log = f.open(func(c *Config) { c.Registerer = f.metrics })
		test(f)
		synctest.Wait()
	})
}

// open returns another process's view of the log.
func (f *fixture) open(changes ...func(*Config)) *Log {
	c := Config{Vault: f.vault, Path: path, Logger: slog.New(slog.DiscardHandler), Slots: slots, SegmentSize: 2}
	for _, change := range changes {
		change(&c)
	}
	return New(c)
}

func change(ttl time.Duration, keys ...string) (c Change) {
	for _, key := range keys {
		c.Entries = append(c.Entries, Entry{Kind: "token", Key: key, TTL: ttl})
	}
	return c
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) wantError(err, want error) {
	f.t.Helper()
	if !errors.Is(err, want) {
		f.t.Fatalf("got error %v, want %v", err, want)
	}
}

// add writes each key by itself.
func (f *fixture) add(ttl time.Duration, keys ...string) {
	f.t.Helper()
	for _, key := range keys {
		_, err := f.Append(f.t.Context(), change(ttl, key))
		f.must(err)
	}
}

// numbered returns n keys, in order.
func numbered(prefix string, n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprintf("%s%03d", prefix, i))
	}
	return keys
}

func (f *fixture) read() *Head {
	f.t.Helper()
	head, err := f.Read(f.t.Context())
	f.must(err)
	return head
}

// keys returns the unexpired keys in Vault, in order.
func (f *fixture) keys() (keys []string) {
	f.t.Helper()
	f.read()
	for reader, more := f.NewReader(), true; more; {
		var entries []Entry
		var err error
		entries, more, err = reader.Next(f.t.Context())
		f.must(err)
		keys = append(keys, keysOf(entries)...)
	}
	slices.Sort(keys)
	return keys
}

func keysOf(entries []Entry) (keys []string) {
	for _, e := range entries {
		keys = append(keys, e.Key)
	}
	return keys
}

// stored returns the text of all secrets.
func (f *fixture) stored() (text string) {
	for _, name := range []string{"head", "0", "1", "2", "3"} {
		var secret struct{ Data storedSegment }
		_, _ = f.vault.Read(f.t.Context(), path+"/"+name, &secret) // some do not exist
		text += secret.Data.Text
	}
	return text
}

func (f *fixture) overwrite(name, text string) {
	f.t.Helper()
	_, err := f.vault.Write(f.t.Context(), path+"/"+name, map[string]any{"data": storedSegment{text}}, nil)
	f.must(err)
}

var kid = strings.Repeat("A", 43)

// The restored secret reaches the version that the first writer last saw.
func TestWriterDoesNotUndoWritesAfterRestore(t *testing.T) {
	run(t, func(f *fixture) {
		backup := f.vault.Secrets()
		f.add(time.Hour, "lost")
		f.vault.RestoreSecrets(backup)
		_, err := f.open().Append(f.t.Context(), change(time.Hour, "a"))
		f.must(err)

		f.add(time.Hour, "b")
		expect.Equal(f.t, "keys", f.keys(), []string{"a", "b"})
	})
}

func TestConcurrentWritersLoseNothing(t *testing.T) {
	run(t, func(f *fixture) {
		roomy := func(c *Config) { c.Slots, c.SegmentSize = 100, 8 }
		f.Log = f.open(roomy)
		f.vault.Hook(func(context.Context, string, string) { time.Sleep(time.Millisecond) })
		var want []string
		var wg sync.WaitGroup
		for replica := range 8 {
			log := f.open(roomy)
			for caller := range 20 {
				key := fmt.Sprint(replica, "-", caller)
				want = append(want, key)
				wg.Go(func() {
					if _, err := log.Append(f.t.Context(), change(time.Hour, key)); err != nil {
						f.t.Error(err)
					}
				})
			}
		}
		wg.Wait()

		expect.Equal(f.t, "keys", slices.Compact(f.keys()), slices.Sorted(slices.Values(want))) // a merge that is repeated may choose another bucket
	})
}

func TestCallersShareTenWritesASecondAfterABurst(t *testing.T) {
	run(t, func(f *fixture) {
		log := f.open(func(c *Config) { c.Slots, c.SegmentSize = 0, 0 })
		end := time.Now().Add(time.Second)
		var wg sync.WaitGroup
		for caller := range 50 {
			wg.Go(func() {
				for n := 0; time.Now().Before(end); n++ {
					_, _ = log.Append(f.t.Context(), change(time.Hour, fmt.Sprint(caller, "-", n))) // the count shows a failure
				}
			})
		}
		wg.Wait()

		// There is a write at each end of the second.
		expect.Equal(f.t, "writes", f.vault.Calls("write", path+"/head"), writeBurst+11)
	})
}

func TestFewWritesInARowAreNotPaced(t *testing.T) {
	run(t, func(f *fixture) {
		for _, prefix := range []string{"a", "b"} {
			start := time.Now()
			f.add(time.Second, numbered(prefix, 20)...)
			expect.Equal(f.t, "time of 20 writes", time.Since(start), 0)
			time.Sleep(time.Minute)
		}
	})
}

func TestBusyReplicasStopConflicting(t *testing.T) {
	run(t, func(f *fixture) {
		const replicas, writesEach = 8, 200
		f.vault.Hook(func(context.Context, string, string) { time.Sleep(time.Millisecond) })
		var wg sync.WaitGroup
		for range replicas {
			log := f.open()
			wg.Go(func() {
				for range writesEach {
					if _, err := log.Append(f.t.Context(), Change{}); err != nil {
						f.t.Error(err)
					}
				}
			})
		}
		wg.Wait()

		const writes = replicas * writesEach
		if conflicts := f.vault.Calls("write", path+"/head") - writes; conflicts > writes/4 {
			f.t.Errorf("got %d conflicts in %d writes, want at most %d", conflicts, writes, writes/4)
		}
	})
}

func TestRepeatedEntryTakesNoRoom(t *testing.T) {
	run(t, func(f *fixture) {
		f.add(time.Hour, "a", "a", "a")
		expect.Equal(f.t, "keys", f.keys(), []string{"a"})
	})
}

func TestWrongClockErasesNothing(t *testing.T) {
	for _, skew := range []time.Duration{-48 * time.Hour, 48 * time.Hour} {
		t.Run(skew.String(), func(t *testing.T) {
			run(t, func(f *fixture) {
				_, err := f.Append(f.t.Context(), Change{Entries: []Entry{{Kind: "sessions", Key: "a", At: time.Now().UnixMilli(), TTL: time.Hour}}})
				f.must(err)
				wrong := f.open(func(c *Config) { c.Now = func() time.Time { return time.Now().Add(skew) } })
				f.must(wrong.Erase(f.t.Context()))
				_, err = wrong.Append(f.t.Context(), change(time.Hour, "b"))
				f.must(err)

				expect.Equal(f.t, "keys", f.keys(), []string{"a", "b"})
			})
		})
	}
}

func TestResponseWithoutDateLeavesClockAlone(t *testing.T) {
	run(t, func(f *fixture) {
		f.vault.OmitDate(true)
		f.read()
		expect.Equal(f.t, "offset", time.Until(f.Now()), 0)
	})
}

func TestKIDsAndLogoutOfAllUsersOnlyGrow(t *testing.T) {
	run(t, func(f *fixture) {
		at := time.Now()
		for _, c := range []Change{{KIDs: []string{kid}, LogoutAll: at}, {KIDs: []string{kid}, LogoutAll: at.Add(-time.Hour)}} {
			_, err := f.Append(f.t.Context(), c)
			f.must(err)
		}
		for i := range 20 {
			f.add(time.Hour, strconv.Itoa(i))
		}

		expect.Equal(f.t, "kids", f.read().KIDs(), []string{kid})
		expect.Equal(f.t, "time", f.read().LogoutAll(), at.UnixMilli())
	})
}

func TestKIDBeyondTheLimitIsAnError(t *testing.T) {
	run(t, func(f *fixture) {
		var kids []string
		for i := range maxKIDs {
			kids = append(kids, fmt.Sprintf("%042dA", i))
		}
		_, err := f.Append(f.t.Context(), Change{KIDs: kids})
		f.must(err)

		_, err = f.Append(f.t.Context(), Change{KIDs: []string{kid}})
		f.wantError(err, errTooManyKIDs)

		before := f.vault.Calls("write", path+"/head")
		f.must(f.AppendKIDs(f.t.Context(), kids[:1]))
		f.wantError(f.AppendKIDs(f.t.Context(), []string{kid}), errTooManyKIDs)
		expect.Equal(f.t, "writes that can add nothing", f.vault.Calls("write", path+"/head")-before, 0)
	})
}

// Every reader would discard it, so the key would not be revoked.
func TestMalformedKIDIsNotAcknowledged(t *testing.T) {
	run(t, func(f *fixture) {
		if _, err := f.Append(f.t.Context(), Change{KIDs: []string{kid, "junk"}}); err == nil {
			f.t.Error("got no error")
		}
	})
}

func TestTimeOverAnHourAheadIsRefused(t *testing.T) {
	run(t, func(f *fixture) {
		ahead := time.Now().Add(2 * time.Hour)
		for _, c := range []Change{{LogoutAll: ahead}, {Entries: []Entry{{Kind: "sessions", Key: "a", At: ahead.UnixMilli()}}}} {
			_, err := f.Append(f.t.Context(), c)
			f.wantError(err, ErrFutureTime)
		}
	})
}

// A time that stayed in the log would become valid, and end the logins made meanwhile.
func TestInvalidPartsAreDiscardedPermanently(t *testing.T) {
	run(t, func(f *fixture) {
		ahead, expires := time.Now().Add(2*time.Hour).UnixMilli(), time.Now().Add(9*time.Hour).Unix()
		f.overwrite("head", fmt.Sprintf(`{"v":1,"log":"x","kids":["junk",%q],"logout_all":%d,"writes":[{"tag":"t","entries":[7,null,"junk","sessions %[2]d %d ahead","token 0 %[3]d good"]}]}`, kid, ahead, expires))
		f.runFor(time.Second)
		time.Sleep(3 * time.Hour)

		expect.Equal(f.t, "keys", f.keys(), []string{"good"})
		expect.Equal(f.t, "kids", f.read().KIDs(), []string{kid})
		expect.Equal(f.t, "logout of all users", f.read().LogoutAll(), 0)
		expect.Equal(f.t, "alarm", f.Status().DiscardedAt.IsZero(), false)
	})
}

func TestQueueIsWrittenWhenVaultReturns(t *testing.T) {
	run(t, func(f *fixture) {
		f.vault.Seal(true)
		for _, key := range []string{"a", "b", "a", "c"} {
			_, err := f.Append(f.t.Context(), change(time.Hour, key))
			f.wantError(err, vaultapi.ErrSealed)
		}
		expect.Equal(f.t, "queued", testutil.MetricSum(f.t, f.metrics, "signet_revocations_unconfirmed"), 3)

		f.vault.Seal(false)
		f.runFor(time.Second)
		expect.Equal(f.t, "keys", f.keys(), []string{"a", "b", "c"})
		expect.Equal(f.t, "queued afterward", f.Status().Queued, 0)
	})
}

// queue leaves keys in the queue of a log whose writes take time.
func (f *fixture) queue(keys ...string) {
	f.t.Helper()
	f.vault.Hook(func(context.Context, string, string) { time.Sleep(time.Millisecond) })
	f.vault.Seal(true)
	_, err := f.Append(f.t.Context(), change(time.Hour, keys...))
	f.wantError(err, vaultapi.ErrSealed)
	f.vault.Seal(false)
}

func TestOneWriteStartsTheWholeQueue(t *testing.T) {
	run(t, func(f *fixture) {
		f.queue(numbered("a", 5)...)

		f.add(time.Hour, "b")
		time.Sleep(time.Second)

		expect.Equal(f.t, "queued", f.Status().Queued, 0)
	})
}

func TestFlushFailsOnlyIfEntriesRemain(t *testing.T) {
	for name, c := range map[string]struct {
		written, queued int
		want            error
	}{
		"several writes":             {0, 5, nil},
		"the last one fills the log": {23, 1, nil},
		"Vault is sealed":            {0, 1, vaultapi.ErrSealed},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.add(time.Hour, numbered("a", c.written)...)
				f.queue(numbered("b", c.queued)...)
				f.vault.Seal(c.want != nil)

				f.wantError(f.Flush(f.t.Context()), c.want)
			})
		})
	}
}

func TestEntryIsWrittenAlthoughItsCallerHasLeft(t *testing.T) {
	run(t, func(f *fixture) {
		ctx, cancel := context.WithCancel(f.t.Context())
		cancel()
		_, _ = f.Append(ctx, change(time.Hour, "a")) // either result is right
		synctest.Wait()
		expect.Equal(f.t, "keys", f.keys(), []string{"a"})
	})
}

func TestQueueIsBounded(t *testing.T) {
	run(t, func(f *fixture) {
		f.vault.Seal(true)
		keys := make([]string, maxQueued+5)
		for i := range keys {
			keys[i] = strconv.Itoa(i)
		}
		_, err := f.Append(f.t.Context(), change(time.Hour, keys...))
		f.wantError(err, vaultapi.ErrSealed)

		expect.Equal(f.t, "queued", f.Status().Queued, maxQueued)
		expect.Equal(f.t, "forgotten", testutil.MetricSum(f.t, f.metrics, "signet_revocations_forgotten_total"), 5)
	})
}

func TestWriteToDeletedSecretNamesTheRemedy(t *testing.T) {
	for _, name := range []string{"head", "0"} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.overwrite("0", "old")
				f.add(time.Hour, "a")
				_, err := f.vault.Delete(f.t.Context(), path+"/"+name)
				f.must(err)

				_, err = f.Append(f.t.Context(), change(time.Hour, "b"))
				f.wantError(err, ErrUnreadable)
				expect.Equal(f.t, "names vault init", strings.Contains(Remedy(err), "signet vault init"), true)
			})
		})
	}
}

// version1 accepts every write and returns nothing, like a KV engine without versions.
type version1 struct{ *vaulttest.Fake }

func (version1) Write(context.Context, string, any, any) (vaultapi.Meta, error) {
	return vaultapi.Meta{}, nil
}

func TestEngineWithoutCheckAndSetConfirmsNothing(t *testing.T) {
	run(t, func(f *fixture) {
		_, err := f.open(func(c *Config) { c.Vault = version1{f.vault} }).Append(f.t.Context(), change(time.Hour, "a"))
		f.wantError(err, errNotVersioned)
	})
}

func FuzzParseSegment(f *testing.F) {
	f.Add(`{"v":1,"log":"x","n":3,"first":1,"buckets":[[1,2]],"kids":["k"],"loss":{"at":1},"writes":[{"tag":"t","at":1,"entries":["token 0 9 jti:a",3]}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		now := time.Unix(1_800_000_000, 0)
		s, err := parseSegment(text, now)
		if err != nil {
			return
		}
		_, _ = s.mergedAt(), s.revisionOf(s.Number-1) // must not panic
		for _, w := range s.Writes {
			for _, e := range w.Entries {
				if e.Key == "" || time.UnixMilli(e.At).After(now.Add(MaxTimeAhead)) {
					t.Errorf("kept the entry %+v", e)
				}
			}
		}
	})
}
