package revocationlog

import (
	"context"
	"fmt"
	"sync"
	"time"

	"signet/internal/wait"
)

// A sync reads the head, and then the segments that memory lacks. Syncs are numbered from 1, run one
// at a time, and are shared by all callers.

// Lookup returns the latest [Entry.At] that this process has read or written for key, and reports
// whether there is such an entry. It does not contact Vault.
func (l *Log) Lookup(key string) (at int64, found bool) { return l.memory.lookup(key) }

// NextSync returns the number of the first sync that has not begun.
func (l *Log) NextSync() int64 { return l.begun.Load() + 1 }

// Synced reports whether the sync with the given number, or a later one, has succeeded.
func (l *Log) Synced(number int64) bool { return l.synced.Load() >= number }

// Sync waits until [Log.Synced] holds for number, or a sync fails. [Log.Lookup] then knows each entry
// that Vault had confirmed when [Log.NextSync] returned number, unless a standby served a stale head.
func (l *Log) Sync(ctx context.Context, number int64) error {
	for !l.Synced(number) {
		l.mu.Lock()
		if l.syncing == nil || l.syncing.IsDone() {
			l.syncing = wait.Start(l.sync) // callers share the sync, so it must outlast each
		}
		syncing := l.syncing
		l.mu.Unlock()

		if _, err := syncing.Wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) sync() (*Head, error) {
	time.Sleep(time.Until(l.lastSync.Add(l.cfg.WriteInterval)))
	l.lastSync = time.Now()
	number := l.begun.Add(1)

	ctx := context.Background()
	head, err := l.Read(ctx)
	if err == nil {
		err = l.readSegments(ctx, head.segment)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.readErr = err
	if err == nil {
		l.synced.Store(number)
	}
	return head, err
}

// readSegments adds the segments that have changed to memory. A failure keeps the progress.
func (l *Log) readSegments(ctx context.Context, head *segment) error {
	const concurrency = 8
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)

	var mu sync.Mutex // guards l.inMemory
	var wg sync.WaitGroup
	turns := make(chan struct{}, concurrency)
	for _, number := range l.inMemory.outdated(head) {
		if turns <- struct{}{}; ctx.Err() != nil {
			break
		}
		wg.Go(func() {
			defer func() { <-turns }()
			s, err := l.loadPatiently(ctx, head, number)
			if err != nil {
				fail(fmt.Errorf("reading the revocation log: %w", err))
				return
			}

			l.memory.add(l.unexpired(s))
			mu.Lock()
			defer mu.Unlock()
			l.inMemory[number] = head.revisionOf(number)
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

// loadPatiently is like loadFull, but keeps trying for two seconds. A starting replica would take a
// brief fault for an outage, and become ready without the log. [Log.Run] would take a lagging
// standby for damage.
func (l *Log) loadPatiently(ctx context.Context, head *segment, number int64) (*segment, error) {
	for pause := l.cfg.WriteInterval; ; pause *= 4 {
		s, err := l.loadFull(ctx, head, number)
		if err == nil || pause > 16*l.cfg.WriteInterval || !wait.Sleep(ctx, pause) {
			return s, err
		}
	}
}

// PollInterval is the longest time for which a replica that can read the log misses an entry.
const PollInterval = 10 * time.Second

// Hurry makes [Log.Run] sync every second for the next [PollInterval].
func (l *Log) Hurry() { l.hurriedAt.Store(new(time.Now())) }

// follow keeps memory current until ctx is done.
func (l *Log) follow(ctx context.Context) {
	outage := wait.Outage{
		FailureMessage:  "cannot read the revocation log in Vault",
		RecoveryMessage: "the revocation log is readable again",
	}
	l.cfg.Logger.InfoContext(ctx, "reading the revocation log")

	for last, loaded := (time.Time{}), false; ctx.Err() == nil; wait.Sleep(ctx, wait.Jitter(runInterval)) {
		interval := PollInterval - time.Second // which leaves time for the read
		if l.Status().ReadErr != nil || time.Since(*l.hurriedAt.Load()) < PollInterval {
			interval = time.Second
		}
		if wait.Elapsed(last, time.Now()) < interval {
			continue
		}

		last = time.Now()
		err := l.Sync(ctx, l.NextSync())
		if ctx.Err() != nil {
			return
		}
		outage.LogCause(l.cfg.Logger.With("remedy", Remedy(err)), err, Remedy(err))
		if err == nil && !loaded {
			loaded = true
			l.cfg.Logger.InfoContext(ctx, "read the revocation log", "entries", l.memory.len())
		}
	}
}
