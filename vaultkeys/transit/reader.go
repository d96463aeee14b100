package transit

import (
	"context"
	"fmt"
	"sync"
	"time"

	"signet/internal/wait"
	"signet/vaultkeys/vaultapi"
)

const (
	// readInterval is the minimum time from the start of one read of a key to the start of
	// the next.
	readInterval = 200 * time.Millisecond
	// ReadTimeout bounds one read, including all of its requests.
	ReadTimeout = 10 * time.Second
)

// In Vault Enterprise and OpenBao, standby nodes serve reads and may lag behind the active
// node. If a response lacks a previously seen version, either the response is stale or the
// key has been deleted or restored from a backup. These constants determine when to trust
// such a response.
const (
	// Confirmations is the number of consecutive responses that must lack a version before
	// a replica treats the version as missing. A wrong conclusion is recoverable, since a
	// version that reappears can sign again. A replica cannot wait any longer, because all
	// replicas must publish the same keys within one refresh interval.
	Confirmations = 3
	// MaxLag is how long a version must be absent before keepers, CLI commands and the
	// mackeys package treat it as missing. They wait longer than replicas because a wrong
	// conclusion would make them add an unnecessary version or log users out, and neither
	// can be undone. See [LagDetector].
	MaxLag = time.Minute
)

// A SharedReader coalesces concurrent reads of one key. Reads run one at a time, at least
// readInterval apart, so Vault sees at most five reads per second regardless of the number
// of callers. This matters when many callers need to read the key at the same time, such as
// after Vault rejects a version or during a flood of tokens with unknown versions.
type SharedReader struct {
	now  func() time.Time
	read func(ctx context.Context) error

	mu        sync.Mutex
	current   *wait.Future[int] // the read in flight, if any; yields its sequence number
	started   int               // sequence number of the latest read
	lastStart time.Time
	succeeded bool
}

// NewSharedReader returns a SharedReader that loads the key by calling read.
func NewSharedReader(now func() time.Time, read func(ctx context.Context) error) *SharedReader {
	return &SharedReader{now: now, read: read}
}

// Poll reads the key at the given interval until ctx is done. Before the first successful
// read, the interval is capped at one second.
func (s *SharedReader) Poll(ctx context.Context, interval time.Duration) {
	for {
		s.mu.Lock()
		next := interval
		if !s.succeeded {
			next = min(next, time.Second)
		}
		s.mu.Unlock()
		if !wait.Sleep(ctx, wait.Jitter(next)) {
			return
		}
		_ = s.Join(ctx) // s.read logs its own errors
	}
}

// Join waits for the read in flight, or starts a read if there is none, and returns that
// read's error.
func (s *SharedReader) Join(ctx context.Context) error {
	_, err := s.join(ctx)
	return err
}

// Fresh is like Join, but it waits for a read that starts after the call, so the result
// reflects all changes made before the call.
func (s *SharedReader) Fresh(ctx context.Context) error {
	s.mu.Lock()
	before := s.started
	s.mu.Unlock()
	for {
		seq, err := s.join(ctx)
		if seq > before || ctx.Err() != nil {
			return err
		}
	}
}

func (s *SharedReader) join(ctx context.Context) (seq int, err error) {
	s.mu.Lock()
	if s.current == nil {
		s.current = wait.Start(func() (int, error) { return s.readNext(context.WithoutCancel(ctx)) })
	}
	current := s.current
	s.mu.Unlock()
	return current.Wait(ctx)
}

func (s *SharedReader) readNext(ctx context.Context) (seq int, err error) {
	s.mu.Lock()
	sinceLast := max(0, s.now().Sub(s.lastStart)) // the clock may have been set back
	s.mu.Unlock()
	time.Sleep(readInterval - sinceLast)
	s.mu.Lock()
	s.started++
	seq = s.started
	s.lastStart = s.now()
	s.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, ReadTimeout)
	defer cancel()
	err = s.read(ctx)

	s.mu.Lock()
	defer s.mu.Unlock()
	s.current = nil
	if err == nil {
		s.succeeded = true
	}
	return seq, err
}

// ErrStaleRead means that the response came from a lagging Vault node. See [LagDetector].
var ErrStaleRead = fmt.Errorf("%w: stale response from a lagging node", vaultapi.ErrUnavailable)

// A LagDetector tracks a key's newest version to detect stale responses. See [MaxLag].
type LagDetector struct {
	version      int
	missingSince time.Time // zero if the last response included the tracked version
}

// Expect records a version that this process created, so that responses without that
// version are treated as stale.
func (d *LagDetector) Expect(version int) { d.version = max(d.version, version) }

// Stale reports whether a response is stale, given the latest version that it lists and the
// time at which it arrived.
func (d *LagDetector) Stale(latest int, at time.Time) bool {
	if latest < d.version {
		if d.missingSince.IsZero() {
			d.missingSince = at
		}
		if at.Sub(d.missingSince) < MaxLag {
			return true
		}
	}
	*d = LagDetector{version: latest}
	return false
}
