package revocationlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
)

// A Head is the end of the log at one moment. It never changes.
type Head struct{ segment *segment }

// KIDs returns the revoked kids. The caller must not modify them.
func (h *Head) KIDs() []string { return h.segment.KIDs }

// LogoutAll returns the time of the last logout of all users in Unix milliseconds, or 0.
func (h *Head) LogoutAll() int64 { return h.segment.LogoutAll }

// Head returns the head that was last read or written, without contacting Vault. It is empty
// before that.
func (l *Log) Head() *Head { return l.head.Load() }

// LogoutAll returns the latest [Head.LogoutAll] so far, which neither a stale read nor a restore of
// Vault takes back.
func (l *Log) LogoutAll() int64 { return l.logoutAll.Load() }

// Read reads the head, which may be stale.
func (l *Log) Read(ctx context.Context) (*Head, error) {
	s, err := l.load(ctx, headName)
	if err != nil {
		return nil, fmt.Errorf("reading the revocation log: %w", err)
	}
	return l.publish(ctx, s), nil
}

// errReplaced means that the head has a new ID. A restored Vault keeps the ID, and no process
// follows a move of the log.
var errReplaced = errors.New("a new log has replaced it")

// publish makes a head that was read or written take effect.
func (l *Log) publish(ctx context.Context, s *segment) *Head {
	l.memory.add(l.unexpired(s))

	l.mu.Lock()
	defer l.mu.Unlock()
	if l.id != "" && s.Log != "" && s.Log != l.id {
		l.reportLoss(ctx, errReplaced)
	}
	l.id = cmp.Or(s.Log, l.id)

	head := &Head{s}
	l.logoutAll.Store(max(l.logoutAll.Load(), s.LogoutAll))
	l.head.Store(head)
	return head
}

// A Position identifies a write. Release 0.22.0 has stored one in Redis, for the last write that
// it applied there.
type Position struct {
	Log     string `json:"log"`
	Segment int64  `json:"segment"`
	Write   int    `json:"write"`
	Tag     string `json:"tag"`
	At      int64  `json:"at"`
}

// Lost returns 0 unless release 0.22.0 has dropped an unexpired entry after the given position. It
// then returns the time, in Unix milliseconds, by which all that such entries revoked had begun.
func (l *Log) Lost(after Position) int64 {
	loss := l.Head().segment.Loss
	order := cmp.Or(cmp.Compare(after.Segment, loss.Last.Segment), cmp.Compare(after.Write, loss.Last.Write))
	// A restored log counts its writes again, so the times must agree with that order.
	reached := after.Log == loss.Last.Log && order >= 0 && after.At >= loss.Last.At
	if earliest, _ := l.clocks(); reached || loss.Expires <= earliest.Unix() {
		return 0
	}
	return loss.At
}
