package journal

import (
	"bytes"
	"errors"
	"io"
	"time"
)

// errBlocked indicates a write timeout, as when a pipe's reader stalls or a file server
// hangs. The journal prefixes it with the sink's name.
var errBlocked = errors.New("write timed out")

// A sink delivers every record to the file or to standard output. Writes can block forever,
// so a goroutine performs them one at a time while the caller waits for at most timeout.
type sink struct {
	name    string
	timeout time.Duration

	writes  chan []byte      // to the goroutine
	results chan writeResult // from the goroutine
	blocked bool             // the last write is still running, so its buffer must not be modified

	// backlog holds bytes that are in the hash chain but not yet written. They must be
	// written before anything else. It is empty while a write is blocked, because the
	// remainder is unknown until that write returns; the journal adds no records in the
	// meantime.
	backlog []byte
}

// A writeResult holds the unwritten remainder of a write, if any, and the reason for it.
type writeResult struct {
	rest []byte
	err  error
}

// newSink starts a sink for w. Close its writes channel to stop it.
func newSink(name string, w io.Writer, timeout time.Duration) *sink {
	s := &sink{name: name, timeout: timeout, writes: make(chan []byte), results: make(chan writeResult, 1)}
	go func() {
		for b := range s.writes {
			n, err := w.Write(b)
			written := max(0, min(n, len(b))) // guards against an out-of-range count
			rest := bytes.Clone(b[written:])
			if len(rest) == 0 {
				err = nil
			} else if err == nil {
				err = io.ErrShortWrite
			}
			s.results <- writeResult{rest: rest, err: err}
		}
	}()
	return s
}

// writeBacklog writes the backlog, or returns errBlocked immediately if an earlier write is
// still blocked.
func (s *sink) writeBacklog() error {
	if s.blocked {
		select {
		case result := <-s.results: // ignore its error, since the remainder is retried
			s.blocked = false
			s.backlog = result.rest
		default:
			return errBlocked
		}
	}
	if len(s.backlog) == 0 {
		return nil
	}
	backlog := s.backlog
	s.backlog = nil
	return s.write(backlog)
}

// write writes b and saves any remainder as the backlog, which must be empty on entry.
// After errBlocked the caller must not modify b, which the goroutine may still be using.
func (s *sink) write(b []byte) error {
	s.writes <- b
	timer := time.NewTimer(s.timeout)
	defer timer.Stop()
	select {
	case result := <-s.results:
		s.backlog = result.rest
		return result.err
	case <-timer.C:
		s.blocked = true
		return errBlocked
	}
}

// isBehind reports whether the sink has a backlog or a blocked write.
func (s *sink) isBehind() bool { return s.blocked || len(s.backlog) > 0 }
