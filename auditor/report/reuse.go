package report

import (
	"time"

	"signet/audit"
)

// SurvivedReuse counts the reuses, other than [LateRetries], whose session went on to receive a
// token. The record of a reuse does not say whether the revocation took effect.
type SurvivedReuse struct {
	Events uint64 // included in [Summary.Reuse]
	SID    string // one of the sessions
}

// A reusedSession is a session that Signet should have revoked.
type reusedSession struct {
	sid    string
	first  time.Time
	events uint64
}

// reuses follows the sessions whose refresh tokens were reused. It repeats a part of the finding
// [reconcile.EndedSession], because a report may have only the records.
type reuses struct {
	limit    int // of each map
	margin   time.Duration
	sessions map[string]*reusedSession // by session ID
	tokens   map[string]*reusedSession // the sessions' later tokens, by jti
}

func (all *reuses) add(r *audit.Record) {
	sid := truncate(r.SID)
	if all.sessions[sid] == nil {
		if len(all.sessions) >= all.limit {
			clear(all.sessions) // many reuses are no sign that a revocation failed
		}
		all.sessions[sid] = &reusedSession{sid: sid, first: r.Time}
	}
	all.sessions[sid].events++
}

// addIntent counts r's token as delivered, until forget is called.
func (all *reuses) addIntent(r *audit.Record) {
	s := all.sessions[truncate(r.SID)]
	if r.SID != "" && s != nil && r.Time.Sub(s.first) > all.margin && len(all.tokens) < all.limit {
		all.tokens[truncate(r.JTI)] = s
	}
}

// forget notes that r's token did not reach the client.
func (all *reuses) forget(r *audit.Record) { delete(all.tokens, truncate(r.JTI)) }

func (all *reuses) survived() (out SurvivedReuse) {
	counted := map[*reusedSession]bool{}
	for _, s := range all.tokens {
		if !counted[s] {
			counted[s] = true
			out.Events += s.events
			out.SID = max(out.SID, s.sid) // the same in every run
		}
	}
	return out
}
