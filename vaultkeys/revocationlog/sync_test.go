package revocationlog

import (
	"context"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"

	"signet/testutil/expect"
	"signet/vaultkeys/vaultapi"
)

func (f *fixture) syncNow(log *Log) error { return log.Sync(f.t.Context(), log.NextSync()) }

func (f *fixture) wantInMemory(log *Log, keys ...string) {
	f.t.Helper()
	for _, key := range keys {
		if _, found := log.Lookup(key); !found {
			f.t.Errorf("memory lacks %s", key)
		}
	}
}

func TestSyncReadsOnlyWhatHasChanged(t *testing.T) {
	run(t, func(f *fixture) {
		f.freeze(1, time.Hour)
		f.add(time.Hour, numbered("a", 11)...)
		other := f.open()
		f.must(f.syncNow(other))
		f.add(time.Hour, "b", "c", "d")
		reads := func(name string) int { return f.vault.Calls("read", path+"/"+name) }
		unchanged := reads("0") + reads("1")

		f.must(f.syncNow(other))

		f.wantInMemory(other, append(numbered("a", 11), "b", "c", "d", "frozen000")...)
		expect.Equal(f.t, "reads of unchanged segments", reads("0")+reads("1"), unchanged)
		_, found := other.Lookup("e")
		expect.Equal(f.t, "another key is found", found, false)
	})
}

func TestWriterKnowsWhatItHasMerged(t *testing.T) {
	run(t, func(f *fixture) {
		f.add(time.Hour, "a", "b")
		f.wantInMemory(f.Log, "a", "b")
	})
}

func TestSyncRejectsBucketThatIsOlderThanTheHeadSays(t *testing.T) {
	run(t, func(f *fixture) {
		f.add(time.Hour, "a", "b")
		lagging := f.standby("0", 4)
		f.add(time.Hour, "c", "d")
		other := f.open(func(c *Config) { c.Vault = lagging })

		f.wantError(f.syncNow(other), ErrUnreadable)
		expect.Equal(f.t, "loaded", other.Status().Loaded, false)

		f.must(f.syncNow(other))
		f.wantInMemory(other, "c", "d")
	})
}

func TestFailedReadIsRepeatedWithoutStartingOver(t *testing.T) {
	for failures, wantSyncs := range map[int]int64{3: 1, 4: 2} {
		run(t, func(f *fixture) {
			f.freeze(5, time.Hour)
			f.vault.Hook(func(context.Context, string, string) { time.Sleep(time.Millisecond) })
			f.vault.Fail(func(_, p string) error {
				if p == path+"/0" && failures > 0 {
					failures--
					return vaultapi.ErrUnavailable
				}
				return nil
			})

			for f.syncNow(f.Log) != nil {
				f.wantError(f.Status().ReadErr, vaultapi.ErrUnavailable)
			}

			f.wantInMemory(f.Log, numbered("frozen", 5)...)
			expect.Equal(f.t, "syncs", f.NextSync()-1, wantSyncs)
			expect.Equal(f.t, "reads of another segment", f.vault.Calls("read", path+"/4"), 1)
		})
	}
}

func TestCallersShareTenSyncsASecond(t *testing.T) {
	run(t, func(f *fixture) {
		end := time.Now().Add(time.Second)
		var wg sync.WaitGroup
		for range 50 {
			wg.Go(func() {
				for time.Now().Before(end) {
					if err := f.syncNow(f.Log); err != nil {
						f.t.Error(err)
					}
				}
			})
		}
		wg.Wait()

		if reads := f.vault.Calls("read", path+"/head"); reads < 10 || reads > 12 {
			f.t.Errorf("got %d reads, want about 11", reads)
		}
	})
}

// The first sync has its head before the entry is written.
func TestSyncThatHasBegunDoesNotCount(t *testing.T) {
	run(t, func(f *fixture) {
		other := f.open(func(c *Config) { c.Vault = distantVault{f.vault, time.Second} })
		go func() { _ = f.syncNow(other) }()
		time.Sleep(1500 * time.Millisecond)
		f.add(time.Hour, "a")

		f.must(f.syncNow(other))
		f.wantInMemory(other, "a")
	})
}

func TestMemoryOutlastsRestoreOfVault(t *testing.T) {
	run(t, func(f *fixture) {
		f.add(time.Hour, "a")
		backup, at := f.vault.Secrets(), time.Now()
		f.add(time.Hour, "lost1", "lost2")
		_, err := f.Append(f.t.Context(), Change{LogoutAll: at})
		f.must(err)
		other := f.open()
		f.must(f.syncNow(other))

		time.Sleep(time.Second)
		f.vault.RestoreSecrets(backup)
		f.add(time.Hour, "b", "c")
		f.must(f.syncNow(other))

		f.wantInMemory(other, "a", "lost1", "lost2", "b", "c")
		expect.Equal(f.t, "logout of all users", other.LogoutAll(), at.UnixMilli())
	})
}

// After the restore, release 0.22.0 stores other entries under the same number.
func TestFrozenSegmentIsReadAgainAfterItHasLeftTheLog(t *testing.T) {
	for name, head := range map[string]string{
		"in a restore": `{"v":1,"log":"x","writes":[{"tag":"t"}]}`,
		"by expiring":  `{"v":1,"log":"x","n":1,"first":1,"writes":[{"tag":"t"}]}`,
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(f *fixture) {
				f.freeze(1, time.Hour)
				f.must(f.syncNow(f.Log))
				f.overwrite("head", head)
				f.must(f.syncNow(f.Log))

				f.freeze(1, time.Hour)
				f.overwrite("0", `{"v":1,"log":"x","writes":[{"tag":"u","entries":["token 0 9999999999 new"]}]}`)
				f.must(f.syncNow(f.Log))
				f.wantInMemory(f.Log, "new")
			})
		})
	}
}

func TestReaderOfUnwrittenLogReturnsNothing(t *testing.T) {
	run(t, func(f *fixture) { expect.Equal(f.t, "keys", f.keys(), nil) })
}

func TestReaderDoesNotRetrySegmentThatHasLeftTheLog(t *testing.T) {
	run(t, func(f *fixture) {
		f.freeze(2, time.Hour)
		f.read()
		f.failReads("1")
		reader := f.NewReader()
		_, _, err := reader.Next(f.t.Context())
		f.wantError(err, vaultapi.ErrUnavailable)

		f.freeze(1, time.Hour)
		f.read()
		entries, _, err := reader.Next(f.t.Context())

		f.must(err)
		expect.Equal(f.t, "keys", keysOf(entries), []string{"frozen000"})
	})
}

func TestReaderReturnsOneSegmentAtATimeAndThenTheChanges(t *testing.T) {
	run(t, func(f *fixture) {
		f.freeze(2, time.Hour)
		reader := f.NewReader()
		wantNext := func(wantMore bool, want ...string) {
			f.t.Helper()
			entries, more, err := reader.Next(f.t.Context())
			f.must(err)
			expect.Equal(f.t, "keys", keysOf(entries), want)
			expect.Equal(f.t, "more", more, wantMore)
		}
		f.read()

		wantNext(true, "frozen001")
		f.failReads("0")
		_, _, err := reader.Next(f.t.Context())
		f.wantError(err, vaultapi.ErrUnavailable)
		f.vault.Fail(nil)
		wantNext(false, "frozen000")

		f.add(time.Hour, "merged")
		wantNext(false, "merged")
		f.add(time.Hour, "in the head")
		wantNext(false, "in the head")
		f.read()
		wantNext(false)
	})
}

func TestSetKeepsTheLatestTimeUntilTheLatestExpiry(t *testing.T) {
	now, s := time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC), newSet()
	s.add([]Entry{
		{Key: "a", At: now.UnixMilli(), expires: now.Unix()},
		{Key: "a", At: 1, expires: now.Add(time.Hour).Unix()},
		{Key: "a", At: 1, expires: now.Unix()},
		{Key: "lasting", expires: maxExpiry},
	})

	s.deleteExpired(now.Add(time.Hour))
	at, _ := s.lookup("a")
	expect.Equal(t, "time", at, now.UnixMilli())

	s.deleteExpired(now.Add(2 * time.Hour))
	expect.Equal(t, "entries", s.len(), 1)
}

// A map is emptiest just after it has grown.
func TestSetTakesAtMost50BytesForEachEntry(t *testing.T) {
	heap := func() int {
		runtime.GC()
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	const entries = 120_000
	s, before := newSet(), heap()
	for i := range entries {
		s.add([]Entry{{Key: strconv.Itoa(i)}})
	}

	if each := (heap() - before) / s.len(); each > 50 {
		t.Errorf("got %d bytes for each entry", each)
	}
}
