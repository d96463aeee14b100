package journal

import (
	"bytes"
	"errors"
	"io"
	"time"
)

// errBlocked says that a write has not returned in time. The reader of a pipe may have stopped
// reading, or a file server may not answer. The journal puts the name of the sink before the text.
var errBlocked = errors.New("it takes nothing: a write has not come back")

// sink writes to the file or to standard output. Each sink gets every record. A write can block for
// ever, so a goroutine does the writing, one write at a time, and the caller waits for it no longer
// than patience.
type sink struct {
	name     string
	patience time.Duration

	writes  chan []byte      // to the goroutine
	results chan writeResult // from the goroutine
	blocked bool             // the last write has not returned yet, so its bytes must not be changed

	// owed has the bytes of records that are in the hash chain, but could not be written. They must
	// be written before anything else. While a write to this sink is blocked, owed is empty: only
	// the result of that write will say which bytes are left, and the journal adds no records until
	// then.
	owed []byte
}

// writeResult is the result of a write. rest has the bytes that were not written, and err is the
// reason. If all bytes were written, both are empty.
type writeResult struct {
	rest []byte
	err  error
}

// newSink returns a sink for a writer. To end its goroutine, the caller must close the channel
// writes.
func newSink(name string, w io.Writer, patience time.Duration) *sink {
	s := &sink{name: name, patience: patience, writes: make(chan []byte), results: make(chan writeResult, 1)}
	go func() {
		for b := range s.writes {
			n, err := w.Write(b)
			written := max(0, min(n, len(b))) // in case the writer returns an impossible number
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

// writeOwed writes the bytes that the sink is owed. If an earlier write is still blocked, it
// returns errBlocked at once.
func (s *sink) writeOwed() error {
	if s.blocked {
		select {
		case result := <-s.results: // its error does not matter, because the bytes that are left are written again
			s.blocked = false
			s.owed = result.rest
		default:
			return errBlocked
		}
	}
	if len(s.owed) == 0 {
		return nil
	}
	owed := s.owed
	s.owed = nil
	return s.write(owed)
}

// write writes b, and keeps in owed the bytes that cannot be written. It must not be called while
// the sink is owed anything. If write returns errBlocked, the caller must not change the memory of
// b any more, because the goroutine may still be writing it.
func (s *sink) write(b []byte) error {
	s.writes <- b
	timer := time.NewTimer(s.patience)
	defer timer.Stop()
	select {
	case result := <-s.results:
		s.owed = result.rest
		return result.err
	case <-timer.C:
		s.blocked = true
		return errBlocked
	}
}

// isBehind reports whether the sink lacks bytes of the chain, or may lack them because its last write
// has not returned yet.
func (s *sink) isBehind() bool { return s.blocked || len(s.owed) > 0 }
