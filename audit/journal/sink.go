package journal

import (
	"bytes"
	"errors"
	"io"
	"time"
)

// errBlocked indicates that a write timed out, for example because a pipe's reader stalled
// or a file server hung. The journal prefixes the error with the sink's name.
var errBlocked = errors.New("write timed out")

// A sink delivers every record to a file or to standard output. Because writes can block
// forever, a separate goroutine performs them one at a time, and the caller waits only
// until the sink's timeout expires.
type sink struct {
	name    string
	timeout time.Duration

	writes  chan []byte      // sends buffers to the goroutine
	results chan writeResult // receives results from the goroutine
	blocked bool             // the last write is still running, so its buffer must not be modified

	// backlog holds bytes that are in the hash chain but have not been written yet. They
	// must be written before anything else. The backlog is empty while a write is blocked,
	// because the unwritten remainder is not known until that write returns. The journal
	// does not add records in the meantime.
	backlog []byte
}

// A writeResult holds the bytes that a write left unwritten, if any, and the error that
// stopped it.
type writeResult struct {
	rest []byte
	err  error
}

// newSink starts a sink that writes to w. To stop the sink, close its writes channel.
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
		case result := <-s.results: // ignore result.err, because the remainder is retried below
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

// write writes b and saves any unwritten bytes as the backlog. The backlog must be empty
// when write is called. If write returns errBlocked, the caller must not modify b, because
// the goroutine may still be using it.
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
