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

const path = "signet-revocations/data/log"

// A fixture is a log of four slots with two entries each. It needs a synctest bubble.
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
	c := Config{Vault: f.vault, Path: path, Logger: slog.New(slog.DiscardHandler), Slots: 4, SegmentSize: 2}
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

// add writes each key by itself, and returns the last position.
func (f *fixture) add(ttl time.Duration, keys ...string) Position {
	f.t.Helper()
	for _, key := range keys {
		_, err := f.Append(f.t.Context(), change(ttl, key))
		f.must(err)
	}
	return f.Head().Position()
}

func (f *fixture) read() *Head {
	f.t.Helper()
	head, err := f.Read(f.t.Context())
	f.must(err)
	return head
}

func (f *fixture) keysAfter(p Position) (keys []string) {
	f.t.Helper()
	f.must(f.Replay(f.t.Context(), f.read(), p, func(entries []Entry) error {
		for _, e := range entries {
			keys = append(keys, e.Key)
		}
		return nil
	}))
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

func TestReplayStartsAfterThePosition(t *testing.T) {
	run(t, func(f *fixture) {
		keys := []string{"a", "b", "c", "d", "e", "f"}
		positions := []Position{{}}
		for _, key := range keys {
			positions = append(positions, f.add(time.Hour, key))
		}

		for i, p := range positions {
			expect.Equal(f.t, fmt.Sprintf("keys after %d", i), strings.Join(f.keysAfter(p), ""), strings.Join(keys[i:], ""))
		}
	})
}

func TestPositionFromAnotherHistoryReplaysEverything(t *testing.T) {
	run(t, func(f *fixture) {
		f.add(time.Hour, "a")
		backup := f.vault.Secrets()
		same := f.add(time.Hour, "lost")
		beyond := f.add(time.Hour, "lost2", "lost3", "lost4")
		f.vault.RestoreSecrets(backup)
		f.add(time.Hour, "b", "c")

		other := f.Head().Position()
		other.Log = "other"
		for name, p := range map[string]Position{"same place": same, "beyond the head": beyond, "another log": other, "negative": {Log: same.Log, Write: -5, Tag: "x"}} {
			expect.Equal(f.t, name, f.keysAfter(p), []string{"a", "b", "c"})
		}
	})
}

// The restored secret reaches the version that the first writer last saw.
func TestWriterDoesNotUndoWritesAfterRestore(t *testing.T) {
	run(t, func(f *fixture) {
		backup := f.vault.Secrets()
		f.add(time.Hour, "lost")
		f.vault.RestoreSecrets(backup)
		_, err := f.open().Append(f.t.Context(), change(time.Hour, "a"))
		f.must(err)

		f.add(time.Hour, "b")
		expect.Equal(f.t, "keys", f.keysAfter(Position{}), []string{"a", "b"})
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

		expect.Equal(f.t, "keys", slices.Sorted(slices.Values(f.keysAfter(Position{}))), slices.Sorted(slices.Values(want)))
	})
}

func TestCallersShareTenWritesASecond(t *testing.T) {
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
		expect.Equal(f.t, "writes", f.vault.Calls("write", path+"/head"), 11)
	})
}

func TestBusyReplicasStopConflicting(t *testing.T) {
	run(t, func(f *fixture) {
		const replicas, writesEach = 8, 50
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
		first := f.add(time.Hour, "a")
		expect.Equal(f.t, "position", f.add(time.Hour, "a", "a"), first)
	})
}

func TestFullLogRecordsWhatItDrops(t *testing.T) {
	run(t, func(f *fixture) {
		before := f.add(time.Minute, "short")
		time.Sleep(time.Second)
		atLoss := time.Now()
		last := f.add(time.Hour, "a", "b")
		f.add(time.Hour, "c", "d", "e", "f")
		expect.Equal(f.t, "loss while everything fits", f.read().Lost(Position{}), 0)

		f.add(time.Hour, "g", "h", "i")
		head := f.read()
		expect.Equal(f.t, "keys", f.keysAfter(before), []string{"c", "d", "e", "f", "g", "h", "i"})
		expect.Equal(f.t, "loss for a server that has the dropped entries", head.Lost(last), 0)
		expect.Equal(f.t, "loss for a server that lacks them", head.Lost(before), atLoss.Add(defaultWriteInterval).UnixMilli())

		time.Sleep(2 * time.Hour)
		expect.Equal(f.t, "loss once they have expired", f.read().Lost(before), 0)
	})
}

// The position is further on than the dropped entries, but in a history that never had them.
func TestPositionFromBeforeRestoreLacksWhatIsDroppedAfterIt(t *testing.T) {
	run(t, func(f *fixture) {
		f.add(time.Hour, "a")
		backup := f.vault.Secrets()
		old := f.add(time.Hour, "b", "c", "d", "e", "f")
		f.vault.RestoreSecrets(backup)
		f.add(time.Hour, "g", "h", "i", "j", "k", "l", "m", "n", "o")

		expect.Equal(f.t, "lacks a dropped entry", f.read().Lost(old) != 0, true)
	})
}

func TestDroppingExpiredEntriesIsNoLoss(t *testing.T) {
	run(t, func(f *fixture) {
		f.add(time.Minute, "a", "b", "c")
		time.Sleep(time.Hour)
		f.add(time.Hour, "d", "e", "f", "g", "h", "i")
		expect.Equal(f.t, "loss", f.read().Lost(Position{}), 0)
	})
}

func TestRunErasesExpiredEntries(t *testing.T) {
	run(t, func(f *fixture) {
		f.add(time.Minute, "gone1", "gone2", "gone3")
		f.add(24*time.Hour, "kept1", "kept2")
		f.add(time.Minute, "gone4")
		f.runFor(11 * time.Minute)

		if text := f.stored(); strings.Contains(text, "gone") {
			f.t.Errorf("expired entries remain: %s", text)
		}
		expect.Equal(f.t, "keys", f.keysAfter(Position{}), []string{"kept1", "kept2"})
		expect.Equal(f.t, "first segment", f.read().segment.First, 2)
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

				expect.Equal(f.t, "keys", f.keysAfter(Position{}), []string{"a", "b"})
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

		expect.Equal(f.t, "keys", f.keysAfter(Position{}), []string{"good"})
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
		expect.Equal(f.t, "keys", slices.Sorted(slices.Values(f.keysAfter(Position{}))), []string{"a", "b", "c"})
		expect.Equal(f.t, "queued afterward", f.Status().Queued, 0)
	})
}

func TestEntryIsWrittenAlthoughItsCallerHasLeft(t *testing.T) {
	run(t, func(f *fixture) {
		ctx, cancel := context.WithCancel(f.t.Context())
		cancel()
		_, _ = f.Append(ctx, change(time.Hour, "a")) // either result is right
		synctest.Wait()
		expect.Equal(f.t, "keys", f.keysAfter(Position{}), []string{"a"})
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

func TestUnreadableLogIsReplaced(t *testing.T) {
	remove := func(name string) func(*fixture) {
		return func(f *fixture) {
			_, err := f.vault.Delete(f.t.Context(), path+"/"+name)
			f.must(err)
		}
	}
	for name, c := range map[string]struct {
		damage func(*fixture)
		want   []string
	}{
		"garbled head":    {func(f *fixture) { f.overwrite("head", "{") }, []string{"x", "y", "z"}},
		"deleted head":    {remove("head"), []string{"x", "y", "z"}},
		"garbled segment": {func(f *fixture) { f.overwrite("1", "[]") }, []string{"a", "d", "x", "y", "z"}},
		"deleted segment": {remove("1"), []string{"a", "d", "x", "y", "z"}},
		"deleted next slot": {func(f *fixture) {
			f.overwrite("2", "old")
			remove("2")(f)
		}, []string{"a", "b", "c", "d", "x", "y", "z"}},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.add(time.Hour, "a", "b", "c", "d")
				f.must(f.Check(f.t.Context()))
				c.damage(f)
				f.wantError(f.Check(f.t.Context()), ErrUnreadable)

				f.must(f.Replace(f.t.Context()))
				f.must(f.Check(f.t.Context()))
				f.add(time.Hour, "x", "y", "z")
				expect.Equal(f.t, "keys", f.keysAfter(Position{}), c.want)
				expect.Equal(f.t, "loss", f.read().Lost(Position{}), 0)
			})
		})
	}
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
	f.Add(`{"v":1,"log":"x","n":3,"first":1,"kids":["k"],"loss":{"at":1},"writes":[{"tag":"t","at":1,"entries":["token 0 9 jti:a",3]}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		now := time.Unix(1_800_000_000, 0)
		s, err := parseSegment(text, now)
		if err != nil {
			return
		}
		_ = (&Head{segment: s}).Position() // must not panic
		for _, w := range s.Writes {
			for _, e := range w.Entries {
				if e.Key == "" || time.UnixMilli(e.At).After(now.Add(MaxTimeAhead)) {
					t.Errorf("kept the entry %+v", e)
				}
			}
		}
	})
}
