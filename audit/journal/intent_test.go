package journal_test

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"signet/audit"
	"signet/audit/journal"
	"signet/testutil"
)

// withDisk returns a change to the configuration that calls syncFile in place of each fsync of
// the record file.
func withDisk(syncFile func() error) func(*journal.Config) {
	return func(c *journal.Config) {
		c.SetSync(func(f *os.File) error {
			if f.Name() != c.File {
				return nil
			}
			return syncFile()
		})
	}
}

func TestWhenRecordsAreSynced(t *testing.T) {
	const beforeSigning, afterTick = "start token", "start token batch revoked"
	for fsync, want := range map[journal.Fsync][]string{
		"":                  {beforeSigning, afterTick},
		journal.Always:      {beforeSigning, afterTick},
		journal.EverySecond: {afterTick},
		journal.Never:       nil,
	} {
		t.Run(string(fsync), func(t *testing.T) {
			var synced []string // the file's events at each fsync
			j := newTestJournal(t, func(c *journal.Config) {
				c.Fsync = fsync
				withDisk(func() error {
					synced = append(synced, eventNames(readRecords(t, c.File)))
					return nil
				})(c)
			})

			j.RecordOutcome(j.mustRecordIntent("a"), "req", []audit.Outcome{audit.OutcomeIssued})
			j.Emit(revocation)
			j.Flush()
			j.Tick()
			if !slices.Equal(synced, want) {
				t.Errorf("synced %q, want %q", synced, want)
			}
		})
	}
}

// Syncing a new file does not make its name durable.
func TestDirectoryIsSyncedBeforeANewFile(t *testing.T) {
	var synced []string
	j := newTestJournal(t, func(c *journal.Config) {
		c.SetSync(func(f *os.File) error {
			synced = append(synced, f.Name())
			return nil
		})
	})
	j.mustRecordIntent("a")

	if err := os.Rename(j.path, j.path+".1"); err != nil {
		t.Fatal(err)
	}
	j.Reopen()
	j.mustRecordIntent("b")

	dir := filepath.Dir(j.path)
	if want := []string{dir, j.path, dir, j.path, j.path}; !slices.Equal(synced, want) { // the rename also syncs the old file
		t.Errorf("synced %q, want %q", synced, want)
	}
}

func TestReceiptHasTheSyncTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const syncTime = 2 * time.Millisecond
		j := newTestJournal(t, withDisk(func() error {
			time.Sleep(syncTime)
			return nil
		}))
		if receipt, err := j.RecordIntent(newRequests("a")); err != nil || receipt.SyncTime != syncTime {
			t.Errorf("got a sync time of %v and error %v, want %v", receipt.SyncTime, err, syncTime)
		}
	})
}

// A batch that is not synced must not be signed, and needs an outcome. The journal then rejects
// batches without writing them, until the disk works again.
func TestSyncFailure(t *testing.T) {
	for name, fail := range map[string]func(repaired <-chan struct{}) error{
		"error": func(<-chan struct{}) error { return syscall.EIO },
		"stall": func(repaired <-chan struct{}) error {
			<-repaired
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				repaired := make(chan struct{})
				j := newTestJournal(t, withDisk(func() error {
					select {
					case <-repaired:
						return nil
					default:
						return fail(repaired)
					}
				}))
				for _, jti := range []string{"a", "b"} {
					if _, err := j.RecordIntent(newRequests(jti)); !errors.Is(err, journal.ErrNotWritten) {
						t.Errorf("%s: got error %v, want ErrNotWritten", jti, err)
					}
				}

				close(repaired)
				j.Tick()
				j.mustRecordIntent("c")

				records := readRecords(t, j.path)
				if got, want := eventNames(records), "start token batch token"; got != want {
					t.Fatalf("got events %s, want %s", got, want)
				}
				if got := records[2].Outcome; got != audit.OutcomeDiscarded {
					t.Errorf("got outcome %q, want %q", got, audit.OutcomeDiscarded)
				}
			})
		})
	}
}

// The kernel reports a failure once, and it can concern pages that were written during the call.
func TestFailedSyncCoversConcurrentWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fail := make(chan error)
		j := newTestJournal(t, withDisk(func() error { return <-fail }))
		results := make(chan error)
		for _, jti := range []string{"a", "b"} {
			go func() {
				_, err := j.RecordIntent(newRequests(jti))
				results <- err
			}()
			for !strings.Contains(string(testutil.ReadFile(t, j.path)), `"jti":"`+jti+`"`) {
				runtime.Gosched()
			}
			if jti == "a" {
				synctest.Wait() // until the first fsync has begun
			}
		}
		j.Flush() // returns once b's write has been counted

		fail <- syscall.EIO
		close(fail)

		for range 2 {
			if err := <-results; !errors.Is(err, journal.ErrNotWritten) {
				t.Errorf("got error %v, want ErrNotWritten", err)
			}
		}
	})
}
