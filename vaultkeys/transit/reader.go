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
	// readInterval is the minimum time between the starts of two reads of a key.
	readInterval = 200 * time.Millisecond
	// ReadTimeout bounds one read, including all of its requests.
	ReadTimeout = 10 * time.Second
)

// In Vault Enterprise and OpenBao, standbys serve reads and may lag. A response that lacks
// a previously seen version may therefore be stale, or the key may have been deleted or
// restored from a backup. These constants determine when to trust such a response.
const (
	// Confirmations is how many times in a row a version must be absent from the response
	// before a replica treats it as missing. A wrong conclusion is recoverable, since a
	// version that reappears signs again. A replica cannot wait longer, because all replicas
	// must publish the same keys within a refresh interval.
	Confirmations = 3
	// MaxLag is how long a version must be absent before keepers, commands and package
	// mackeys accept that it is gone. For them, a wrong conclusion is irreversible: it would
	// add a superfluous version or log users out. See [LagDetector].
	MaxLag = time.Minute
)

// A SharedReader coalesces concurrent reads of one key. Reads run one at a time, at least
// readInterval apart, so Vault sees at most five per second regardless of the number of
// callers. This matters when many callers need a read at the same time, such as after Vault
// rejects a version or during a flood of tokens with unknown versions.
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

// Poll reads the key every interval until ctx is done. The interval is capped at one second
// until the first success.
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
		_ = s.Join(ctx) // errors are logged by read
	}
}

// Join waits for the read in flight, starting one if necessary, and returns its error.
func (s *SharedReader) Join(ctx context.Context) error {
	_, err := s.join(ctx)
	return err
}

// Fresh is like Join, but waits for a read that starts after the call and so reflects all
// earlier changes.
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

// ErrStaleRead means that the response came from a lagging node. See [LagDetector].
var ErrStaleRead = fmt.Errorf("%w: stale response from a lagging node", vaultapi.ErrUnavailable)

// A LagDetector tracks a key's newest version to detect stale responses. See [MaxLag].
type LagDetector struct {
	version      int
	missingSince time.Time // zero if the last response included the tracked version
}

// Expect records a version created by this process, so that responses without it are stale.
func (d *LagDetector) Expect(version int) { d.version = max(d.version, version) }

// Stale reports whether a response with the given latest version and arrival time is stale.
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
