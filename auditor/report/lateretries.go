package report

import (
	"signet/audit"
	"signet/refresh"
)

// LateRetries counts the reuses of the refresh token just before the newest. A client causes
// one if it loses a response and retries after the grace period, but so can an attacker.
type LateRetries struct {
	Events   uint64    `json:"events"`   // included in [Summary.Reuse]
	Sessions Dimension `json:"sessions"` // by client
}

// lateRetrySessions is the name of [LateRetries.Sessions].
const lateRetrySessions = "late_retries_by_client"

func isLateRetry(r *audit.Record) bool {
	reuse := r.Event == audit.EventRefresh && r.Kind == string(refresh.EventReuse)
	return reuse && r.Presented > 0 && uint64(r.Presented)+1 == uint64(r.Generation)
}

// countLateRetry counts r's session once, although a replica records a reuse again if Redis did
// not confirm the revocation. Such records are close together, so old sessions can be forgotten.
func (c *Collector) countLateRetry(r *audit.Record) {
	c.lateRetries++
	sid := truncate(r.SID)
	if c.retriedSessions[sid] {
		return
	}
	if c.retriedSessions == nil || len(c.retriedSessions) >= c.cfg.MaxDistinct {
		c.retriedSessions = map[string]bool{}
	}
	c.retriedSessions[sid] = true
	c.count(lateRetrySessions, r.ClientID, r.Time, 1)
}
