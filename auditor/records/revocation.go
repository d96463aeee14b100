package records

import (
	"signet/audit"
	"signet/refresh"
)

// RevocationCause returns a phrase that says why r revoked sessions or a token, such as "for
// refresh token reuse". It returns "" if r is not about such a revocation.
//
// If r has a JTI, only that token was revoked. If r has a Reason, the revocation may have
// failed.
func (r *Record) RevocationCause() string {
	switch {
	case r.Event == audit.EventRefresh && string(r.Kind) == string(refresh.EventReuse):
		return "for refresh token reuse"
	case r.Event == audit.EventRefresh && string(r.Kind) == string(refresh.EventRolledBack):
		return "after a Redis rollback" // Redis lost more refreshes than a failover could explain
	case r.Event == audit.EventRevoked:
		return "by client " + string(r.ClientID)
	case r.Event == audit.EventCommand && string(r.Kind) == audit.SessionsRevoke:
		return "by signet sessions revoke"
	}
	return ""
}
