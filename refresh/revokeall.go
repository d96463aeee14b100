package refresh

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"signet/internal/reqtrace"
	"signet/redis/redisstate"
)

// RevokeAll revokes all of an owner's sessions and every access token issued to the owner
// so far. It does so by setting the owner's revoked-before time, which covers even sessions
// that are missing from the owner's index. It then scans the index to count the sessions
// and write their tombstones.
//
// It returns the number of sessions that were active. The boolean result reports whether
// counting stopped early, in which case the number may be too low. Counting stops after two
// Redis failures. It also stops shortly before ctx's deadline, since a client may have a
// million sessions.
func (s *Store) RevokeAll(ctx context.Context, o Owner) (n int, more bool, err error) {
	counts, more, err := s.RevokeEach(ctx, []Owner{o})
	return counts[0], more, err
}

// RevokeEach is like [Store.RevokeAll] for several owners, with one write to the log. All are revoked
// before any is counted. Even with an error, it returns a count for each.
func (s *Store) RevokeEach(ctx context.Context, owners []Owner) (counts []int, more bool, err error) {
	defer s.measure("revoke", s.cfg.Now(), &err)

	counts = make([]int, len(owners))
	if slices.Contains(owners, Owner{}) {
		return counts, false, errNoOwner
	}
	// A request that was held up by a process pause may be stale, since the owner may have
	// logged in again in the meantime.
	if s.cfg.RecentlyResumed() {
		return counts, false, unavailable("revoking all sessions", errRecentlyResumed)
	}

	changes, entries := make([]revokedBeforeChange, len(owners)), make([]redisstate.Entry, len(owners))
	var redisErr error
	for i, o := range owners {
		changes[i], entries[i], err = s.setRevokedBefore(ctx, o)
		redisErr = cmp.Or(redisErr, err)
	}
	if err := s.record(ctx, redisErr, entries...); err != nil {
		return counts, false, err
	}

	for i, o := range owners {
		if counts[i], more, err = s.countRevoked(ctx, o, changes[i]); more {
			break
		}
	}
	return counts, more, err
}

// countRevoked scans o's index after a change of its revoked-before time.
func (s *Store) countRevoked(ctx context.Context, o Owner, change revokedBeforeChange) (n int, more bool, err error) {
	const maxFailures = 2
	after := boundaryEntry(maxTime) // the next batch starts after this entry
	for failures := 0; failures < maxFailures; {
		// Each batch takes several Redis calls, so stop if there is not enough time for them.
		if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < 2*s.cfg.Timeout {
			return n, true, nil
		}

		revoked, last, err := s.revokeBatch(ctx, o, change, after)
		if err != nil {
			failures++
			s.cfg.Logger.WarnContext(ctx, "sessions were revoked, but counting them failed", "index", s.keyspace.index(o), "error", err)
			continue
		}
		if last == (entry{}) {
			return n, false, nil
		}
		n += revoked
		after = last
	}

	// The sessions are already revoked, so an incomplete count is an error only if ctx is
	// done.
	return n, true, unavailable("counting revoked sessions", ctx.Err())
}

var errNoOwner = errors.New("a subject or a client is required")

// revokeBatch processes the batch of index entries that follows the given entry. It counts the
// sessions that the given change revoked, writes their tombstones and removes their entries. It
// also returns the last entry read, or the zero entry if there were none.
func (s *Store) revokeBatch(ctx context.Context, o Owner, change revokedBeforeChange, after entry) (revoked int, last entry, err error) {
	const batchSize = 500
	entries, err := s.entriesAfter(ctx, s.keyspace.index(o), after, batchSize)
	if err != nil || len(entries) == 0 {
		return 0, entry{}, err
	}

	sids := sidsOf(entries)
	now, records, err := s.fetch(ctx, sids)
	if err != nil {
		return 0, entry{}, unavailable("reading sessions", err)
	}

	var toRevoke []Session // covered by the revoked-before time, but with no tombstone yet
	var removeSIDs []string
	for i, sid := range sids {
		r, ok := parseRecord(records[i])
		inactive, tombstoned := ok && !r.isActive(now), ok && r.revoked
		if tombstoned && r.revokedBefore == change.newTime {
			// This change revoked the session, but a concurrent refresh wrote the tombstone
			// first.
			revoked++
		}
		if tombstoned && o.Subject != "" { // it has no note, so [Store.History] needs the entry
			continue
		}
		if inactive || isOrphan(entries[i], records[i], now) {
			removeSIDs = append(removeSIDs, sid)
			continue
		}

		session, owned := r.sessionOf(o, sid)
		if !owned || !session.revokedBy(change.newTime) {
			// The session belongs to another client, was created after the revocation, or
			// has not had its record stored yet.
			continue
		}
		toRevoke = append(toRevoke, session)
		removeSIDs = append(removeSIDs, sid)
	}

	// Do not count sessions covered by an earlier revoked-before time.
	newlyRevoked, earlier, err := s.splitRevoked(ctx, toRevoke, change)
	if err != nil {
		return 0, entry{}, err
	}

	// Remove the entries only after all tombstones are written, because otherwise no later call
	// could find the remaining records. A failed write is not returned as an error, since the
	// sessions are already revoked.
	if cmp.Or(s.writeTombstones(ctx, s.requestedEnding(), newlyRevoked), s.writeTombstones(ctx, EndingRevoked, earlier)) == nil {
		s.removeFromIndex(ctx, o, removeSIDs)
	}
	return revoked + len(newlyRevoked), entries[len(entries)-1], nil
}

// writeTombstones is like writeTombstone for several sessions. They need no entries in the log,
// which has the revoked-before time that covers them.
func (s *Store) writeTombstones(ctx context.Context, ending Ending, sessions []Session) error {
	start := time.Now()
	limited, cancel := s.withTimeout(ctx)
	defer cancel()
	pipe := s.cfg.Redis.Pipeline()
	for i := range sessions {
		revokeScript.Eval(limited, pipe, []string{s.keyspace.session(sessions[i].SID)}, tombstone(ending, noRevokedBefore), s.cfg.TombstoneTTL.Milliseconds())
	}
	_, err := pipe.Exec(limited)
	reqtrace.From(ctx).AddRedisWait(start)

	if err == nil {
		s.noteEndings(ctx, ending, sessions...)
	}
	return err
}
