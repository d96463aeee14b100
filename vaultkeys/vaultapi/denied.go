package vaultapi

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// deniedRetry is how often Run replaces a token that Vault has only ever denied. A token
// keeps the policy names and address limits that its role had at login, so correcting the
// role has no effect until the next login.
const deniedRetry = time.Minute

// transitResults records how Vault has responded to a token's transit requests. Other
// requests prove nothing, because the default policy allows some of them.
type transitResults struct{ succeeded, denied atomic.Bool }

// recordResult records the result of a request that was sent for s.
func (c *Conn) recordResult(s *session, req call, err error) {
	if s.transit.succeeded.Load() || req.token != s.token || operation(req) == opOther {
		return
	}
	if err == nil {
		s.transit.succeeded.Store(true)
	} else if errors.Is(err, ErrPermissionDenied) && !s.transit.denied.Swap(true) {
		c.wakeRun()
	}
}

// onlyDenied reports whether s is from our own login, and Vault has denied it a transit
// request without ever having allowed one.
func (s *session) onlyDenied() bool {
	return s.owned && s.transit.denied.Load() && !s.transit.succeeded.Load()
}

// replaceDeniedToken logs in again if that is due. It respects the backoff after a failed
// login, which keeps Vault from locking out the role.
func (r *runner) replaceDeniedToken(ctx context.Context, s *session) {
	c := r.c
	if time.Since(s.loggedInAt) < deniedRetry || time.Since(r.deniedLoginAt) < deniedRetry || c.backoff() > 0 {
		return
	}
	r.deniedLoginAt = time.Now()
	c.log.WarnContext(ctx, "vault has allowed no transit request with this token; logging in again", "method", c.creds.method,
		"remedy", "check the role's token_policies and token_bound_cidrs; no restart is needed")
	_ = c.relogin(ctx) // errors are logged, and the old token stays in use
}
