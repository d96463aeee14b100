package refresh

import (
	"context"
	_ "embed" // for the Lua script
	"time"

	"github.com/redis/go-redis/v9"

	"signet/internal/reqtrace"
)

// An Ending says why a session ended. No check of a token depends on it.
type Ending byte

// The endings. Tombstones and notes store these values.
const (
	EndingRevoked    Ending = iota // in an unknown way, as when the revocation was copied from the log
	EndingReuse                    // protocol.lua knows this value
	EndingLogout                   // by a client's request
	EndingProvider                 // by an identity provider's logout
	EndingOperator                 // by a command
	EndingMissing                  // Redis has no record, so the session timed out or was lost
	EndingNotAllowed               // the client's entry rejects its refreshes for now
	EndingCovered                  // it is missing too, but a revocation may have come first
)

var endingNames = map[Ending]string{
	EndingRevoked:    "revoked",
	EndingReuse:      "reuse",
	EndingLogout:     "logout",
	EndingProvider:   "provider_logout",
	EndingOperator:   "operator",
	EndingMissing:    "timeout_or_lost",
	EndingNotAllowed: "not_allowed",
	EndingCovered:    "revoked_or_missing",
}

// String returns the ending's name in logs and in JSON.
func (e Ending) String() string { return endingNames[e] }

// MarshalText implements [encoding.TextMarshaler].
func (e Ending) MarshalText() ([]byte, error) { return []byte(e.String()), nil }

// parseEnding treats a value that a later release may have stored as unknown.
func parseEnding(b byte) Ending {
	if _, known := endingNames[Ending(b)]; !known {
		return EndingRevoked
	}
	return Ending(b)
}

// requestedEnding returns the ending of the sessions that the store's caller revokes.
func (s *Store) requestedEnding() Ending {
	if s.cfg.Operator {
		return EndingOperator
	}
	return EndingLogout
}

// A tombstone holds a session's ending for only Config.TombstoneTTL, so that revoking a client that has
// filled Redis soon frees its memory. For longer, a note replaces the session's entry in its subject's
// index, which needs no further key:
//
//	sid(22) ending(1) created(5) client
//
// The creation time is in seconds, so that a note stays within the 64 bytes that Redis stores compactly
// even if the client's ID is a UUID. The score is the negated time of the ending, in ms, which hides
// the note from whatever reads sessions.

const (
	// HistoryPeriod is how long notes and links outlast their sessions. It covers a weekend.
	HistoryPeriod = 72 * time.Hour
	// MaxEndings limits each subject's notes, so that a loop of logouts cannot fill Redis with them.
	MaxEndings = 50

	noteEndingStart  = 22
	noteCreatedStart = noteEndingStart + 1
	noteClientStart  = noteCreatedStart + 5
)

var (
	//go:embed ended.lua
	endedSource string
	endedScript = redis.NewScript(endedSource)
)

// noteEndings notes why sessions ended. A failure costs only that answer, so it fails no revocation.
func (s *Store) noteEndings(ctx context.Context, ending Ending, sessions ...Session) {
	defer reqtrace.From(ctx).AddRedisWait(time.Now())
	ctx, cancel := s.withTimeout(context.WithoutCancel(ctx))
	defer cancel()

	pipe := s.cfg.Redis.Pipeline()
	for i := range sessions {
		session := &sessions[i]
		created := encodeUint(session.CreatedAt.Unix(), noteClientStart-noteCreatedStart)
		note := session.SID + string([]byte{byte(ending)}) + created + abbreviate(session.ClientID)
		index := s.keyspace.index(Owner{Subject: session.Subject})
		endedScript.Eval(ctx, pipe, []string{index}, session.SID, note, HistoryPeriod.Milliseconds(), MaxEndings)
	}
	if _, err := pipe.Exec(ctx); err != nil {
		s.cfg.Logger.DebugContext(ctx, "cannot note why a session ended", "error", err)
	}
}

// abbreviate shortens a client's ID to what fits in a note. One longer note would make Redis store
// the whole index in a form that is eight times as large.
func abbreviate(clientID string) string {
	const head, tail = 12, 21
	if len(clientID) <= head+len("...")+tail {
		return clientID
	}
	return clientID[:head] + "..." + clientID[len(clientID)-tail:]
}

// unnotedTTL returns the TTL of a tombstone that must remember its ending without a note.
func (s *Store) unnotedTTL() time.Duration { return max(s.cfg.TombstoneTTL, HistoryPeriod) }

// parseNote returns what a member of a subject's index says, if it is a note.
func parseNote(z redis.Z) (f Fate, ok bool) {
	note, _ := z.Member.(string)
	if len(note) < noteClientStart || !IsSID(note[:noteEndingStart]) {
		return Fate{}, false
	}

	f = Fate{
		SID:       note[:noteEndingStart],
		ClientID:  note[noteClientStart:],
		CreatedAt: time.Unix(min(decodeUint(note[noteCreatedStart:noteClientStart]), maxTime/1000), 0).UTC(),
		Ending:    new(parseEnding(note[noteEndingStart])),
	}
	if *f.Ending != EndingRevoked { // otherwise, the score says only when Signet noticed
		f.EndedAt = inSeconds(int64(-z.Score))
	}
	return f, true
}

func inSeconds(ms int64) time.Time { return time.UnixMilli(ms).UTC().Truncate(time.Second) }
