package revocationlog

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"slices"
	"time"

	"signet/internal/wait"
	"signet/vaultkeys/vaultapi"
)

// maxKIDs keeps the head small, although anyone with write access to Redis can add kids to it.
const maxKIDs = 2000

var errTooManyKIDs = fmt.Errorf("the revocation log is limited to %d revoked kids; look for a program that adds them in Redis or Vault", maxKIDs)

// updateHead reads the head, changes it and writes it back, until no other writer interferes.
//
// It never starts from a remembered head. A restored Vault counts versions again, so check-and-set
// could succeed with a head from before the restore.
func (l *Log) updateHead(ctx context.Context, change func(*segment) error) (*Head, error) {
	const attempts = 40 // about five seconds, which also lets a standby catch up
	l.awaitTurn(ctx)
	askAt := time.Now().Add(turnPoll)
	for attempt, backoff := 1, 4*time.Millisecond; ; attempt, backoff = attempt+1, min(2*backoff, 250*time.Millisecond) {
		s, err := l.load(ctx, headName)
		if err != nil {
			return l.publish(nil, err)
		}
		missing := s.version == 0
		if len(s.Writes) == 0 {
			l.start(s)
		}

		if err = change(s); err == nil {
			err = l.store(ctx, headName, s)
		}
		conflict := errors.Is(err, vaultapi.ErrBadRequest) || errors.Is(err, vaultapi.ErrConflict)
		if conflict && attempt < attempts && wait.Sleep(ctx, mathrand.N(backoff)) { //nolint:gosec // G404: not security-sensitive
			if !missing && time.Now().After(askAt) {
				l.askForTurn(ctx)
				askAt = time.Now().Add(turnLength)
			}
			continue
		}

		if conflict && missing { // a deleted secret keeps its version
			err = fmt.Errorf("%w: %s/%s can be neither read nor created: %w", ErrUnreadable, l.cfg.Path, headName, err)
		}
		if err == nil {
			defer l.confirmed.Store(true) // after the head is published
		}
		return l.publish(s, err)
	}
}

// start makes s the head of a new, empty log.
func (l *Log) start(s *segment) {
	s.Format, s.Log, s.Writes = formatVersion, newTag(), []write{l.newWrite(nil)}
}

func newTag() string { return rand.Text()[:10] }

func (l *Log) newWrite(entries []Entry) write {
	return write{Tag: newTag(), At: l.Now().UnixMicro(), Entries: entries}
}

// add adds a group's kids and times, and the given entries, to the head.
func (l *Log) add(ctx context.Context, head *segment, group []*request, entries []Entry) error {
	for _, r := range group {
		head.LogoutAll = max(head.LogoutAll, r.LogoutAll.UnixMilli())
		for _, kid := range r.KIDs {
			if len(head.KIDs) < maxKIDs && !slices.Contains(head.KIDs, kid) {
				head.KIDs = append(head.KIDs, kid)
			}
		}
	}

	earliest, _ := l.clocks()
	head.eraseExpired(earliest)
	entries = head.withoutKnown(entries)
	if len(entries) == 0 {
		return nil
	}

	w := l.newWrite(entries)
	w.At = max(w.At, head.Writes[len(head.Writes)-1].At)
	if head.size() >= l.cfg.SegmentSize {
		if err := l.seal(ctx, head); err != nil {
			return err
		}
	}
	head.Writes = append(head.Writes, w)
	return nil
}

// withoutKnown returns the entries that s lacks, each once. Retries and replayed logout tokens
// therefore take no room.
func (s *segment) withoutKnown(entries []Entry) (unknown []Entry) {
	known := map[entryID]bool{}
	for _, w := range s.Writes {
		for _, e := range w.Entries {
			known[e.id()] = true
		}
	}
	for _, e := range entries {
		if !known[e.id()] {
			known[e.id()] = true
			unknown = append(unknown, e)
		}
	}
	return unknown
}

// seal copies a full head to its slot, and makes it the next, empty head. Another writer may have
// copied it already. That copy can be outdated, because a full head gains room as entries expire.
func (l *Log) seal(ctx context.Context, head *segment) error {
	name := l.slotName(head.Number)
	slot, err := l.load(ctx, name)
	if err != nil && !errors.Is(err, ErrUnreadable) {
		return err
	}
	if slot.Log != head.Log || cmp.Or(cmp.Compare(slot.Number, head.Number), cmp.Compare(len(slot.Writes), len(head.Writes))) < 0 {
		full := &segment{Format: formatVersion, Log: head.Log, Number: head.Number, Writes: head.Writes, version: slot.version}
		if err := l.store(ctx, name, full); err != nil {
			return l.explainSlot(err, name, slot)
		}
	}

	head.Number, head.Writes = head.Number+1, nil
	if head.Number-head.First < l.cfg.Slots {
		return nil
	}
	return l.dropOldest(ctx, head)
}

// explainSlot adds [ErrUnreadable] to an error that a deleted secret would cause.
func (l *Log) explainSlot(err error, name string, slot *segment) error {
	if slot.version == 0 && errors.Is(err, vaultapi.ErrBadRequest) {
		return fmt.Errorf("%w: %s/%s can be neither read nor created: %w", ErrUnreadable, l.cfg.Path, name, err)
	}
	return err
}

// dropOldest removes the oldest segment from the log, and records its unexpired entries as lost.
func (l *Log) dropOldest(ctx context.Context, head *segment) error {
	oldest, err := l.loadFull(ctx, head, head.First)
	if err != nil {
		// Other writers may have reused the slot since the head was read.
		return fmt.Errorf("%w: %w", vaultapi.ErrConflict, err)
	}

	earliest, latest := l.clocks()
	oldest.eraseExpired(earliest)
	for i, w := range oldest.Writes {
		for _, e := range w.Entries {
			head.Loss.Last = oldest.position(i)
			head.Loss.At = max(head.Loss.At, min(time.UnixMicro(w.At).UnixMilli(), latest.UnixMilli()), e.At)
			head.Loss.Expires = max(head.Loss.Expires, e.expires)
		}
	}
	head.First++
	return nil
}
