package revocationlog

import (
	"context"
	"fmt"
	"time"
)

// A Head is the end of the log at one moment. It never changes.
type Head struct {
	segment *segment
	readAt  time.Time // by the earlier clock
}

// Position returns the position of the last write, which is zero if there is no log yet.
func (h *Head) Position() Position {
	if len(h.segment.Writes) == 0 {
		return Position{}
	}
	return h.segment.position(len(h.segment.Writes) - 1)
}

// KIDs returns the revoked kids. The caller must not modify them.
func (h *Head) KIDs() []string { return h.segment.KIDs }

// LogoutAll returns the time of the last logout of all users in Unix milliseconds, or 0.
func (h *Head) LogoutAll() int64 { return h.segment.LogoutAll }

// Lost returns 0 unless the log has dropped an unexpired entry after the given position. It then
// returns the time, in Unix milliseconds, by which all that such entries revoked had begun.
func (h *Head) Lost(after Position) int64 {
	loss := h.segment.Loss
	if loss.Expires <= h.readAt.Unix() || after.Reaches(loss.Last) {
		return 0
	}
	return loss.At
}

// Head returns the head that was last read or written, without contacting Vault. It is empty
// before that.
func (l *Log) Head() *Head { return l.head.Load() }

// Read reads the head, which may be stale.
func (l *Log) Read(ctx context.Context) (*Head, error) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	head, err := l.publish(l.load(ctx, headName))
	if err != nil {
		return nil, fmt.Errorf("reading the revocation log: %w", err)
	}
	return head, nil
}

// publish records the result of a request for the head.
func (l *Log) publish(s *segment, err error) (*Head, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.err = err
	if err != nil {
		return nil, err
	}

	earliest, _ := l.clocks()
	head := &Head{segment: s, readAt: earliest}
	l.head.Store(head)
	return head, nil
}

// Replay passes the unexpired entries after a position and up to head to apply, one segment at a
// time. If the log does not have that position, Replay starts with the oldest entry.
func (l *Log) Replay(ctx context.Context, head *Head, after Position, apply func([]Entry) error) error {
	h := head.segment
	number, skip := h.First, 0
	if head.Position().Reaches(after) && after.Segment >= h.First && after.Tag != "" {
		number, skip = after.Segment, after.Write+1
	}

	for ; number <= h.Number; number, skip = number+1, 0 {
		s := h
		if number < h.Number {
			var err error
			if s, err = l.loadFull(ctx, h, number); err != nil {
				return fmt.Errorf("reading the revocation log: %w", err)
			}
		}
		if skip < 0 || skip > len(s.Writes) || (skip > 0 && s.Writes[skip-1].Tag != after.Tag) { // Vault was restored
			return l.Replay(ctx, head, Position{}, apply)
		}

		if entries := l.unexpired(s.Writes[skip:]); len(entries) > 0 {
			if err := apply(entries); err != nil {
				return err
			}
		}
	}
	return nil
}

// unexpired returns the entries that still matter, with their TTLs.
func (l *Log) unexpired(writes []write) (entries []Entry) {
	earliest, _ := l.clocks()
	for _, w := range writes {
		for _, e := range w.Entries {
			if e.TTL = time.Unix(e.expires, 0).Sub(earliest); e.TTL > 0 {
				entries = append(entries, e)
			}
		}
	}
	return entries
}
