package refresh

import (
	"context"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
)

// A Fate is what has become of a session. Its JSON form appears in the output of
// `signet sessions list --ended`. Whatever Redis does not know is left out.
type Fate struct {
	SID       string    `json:"sid"`
	ClientID  string    `json:"client_id,omitempty"`
	Subject   string    `json:"subject"`
	CreatedAt time.Time `json:"created_at"`
	EndedAt   time.Time `json:"ended_at,omitzero"`
	Ending    *Ending   `json:"ending,omitempty"` // nil if the session is active
}

// History returns the fates of the sessions of o's subject, in no particular order. It has those that
// were revoked within [HistoryPeriod], and the newest of the others until it has more than limit, unless
// that is zero. A session that timed out is included only until its index entry is pruned, and whatever
// o's client, because its own is unknown.
func (s *Store) History(ctx context.Context, o Owner, limit int) (fates []Fate, err error) {
	index := s.keyspace.index(o)
	foreign := func(f Fate) bool {
		return o.ClientID != "" && f.ClientID != "" && abbreviate(f.ClientID) != abbreviate(o.ClientID)
	}
	for after := boundaryEntry(maxTime); limit == 0 || len(fates) <= limit; {
		entries, err := s.entriesAfter(ctx, index, after, MaxLimit)
		if err != nil {
			return nil, err
		}
		if len(entries) == 0 {
			break
		}

		found, err := s.fatesOf(ctx, o.Subject, entries)
		if err != nil {
			return nil, err
		}
		fates, after = append(fates, slices.DeleteFunc(found, foreign)...), entries[len(entries)-1]
	}

	// The notes come last, because a session may end meanwhile.
	oldest := s.cfg.Now().Add(-HistoryPeriod).UnixMilli()
	notes, err := s.readIndex(ctx, redis.ZRangeArgs{Key: index, ByScore: true, Start: -maxTime, Stop: -oldest})
	if err != nil {
		return nil, err
	}
	for _, note := range notes {
		if noted, ok := parseNote(note); ok && !foreign(noted) {
			fates = append(slices.DeleteFunc(fates, func(f Fate) bool { return f.SID == noted.SID }), noted)
		}
	}

	for i := range fates {
		fates[i].Subject = o.Subject
	}
	return fates, nil
}

// fatesOf returns the fate of each entry's session.
func (s *Store) fatesOf(ctx context.Context, subject string, entries []entry) ([]Fate, error) {
	now, records, err := s.fetch(ctx, sidsOf(entries))
	if err != nil {
		return nil, unavailable("reading sessions", err)
	}
	// A revocation that came from the log, or the logout of all users, leaves no trace in a session.
	key := s.keyspace.revokedBefore(Owner{Subject: subject})
	times, err := s.readRevokedBeforeTimes(ctx, []string{key})
	if err != nil {
		return nil, err
	}

	var fates []Fate
	var stored []Session
	for i, e := range entries {
		r, ok := parseRecord(records[i])
		if session, ok := r.sessionOf(Owner{}, e.sid); ok {
			stored = append(stored, session)
			continue
		}
		ending := EndingMissing
		if ok && r.revoked {
			ending = r.ending
		} else if e.start <= max(times[key], s.cfg.Guard.LogoutAll()) {
			ending = EndingCovered
		}
		fates = append(fates, Fate{SID: e.sid, CreatedAt: inSeconds(e.start), Ending: &ending})
	}

	// A record can look active although a time has revoked it.
	unrevoked, revoked, err := s.splitRevoked(ctx, s.limited(stored, now), revokedBeforeChange{})
	for i, session := range slices.Concat(revoked, unrevoked) {
		f := Fate{SID: session.SID, ClientID: session.ClientID, CreatedAt: session.CreatedAt.Truncate(time.Second)}
		switch logoutAll := s.cfg.Guard.LogoutAll(); {
		case session.revokedBy(logoutAll):
			f.Ending, f.EndedAt = new(EndingOperator), inSeconds(logoutAll)
		case i < len(revoked):
			f.Ending = new(EndingRevoked)
		case session.Suspended:
			f.Ending = new(EndingNotAllowed)
		}
		fates = append(fates, f)
	}
	return fates, err
}
