package vaultapi

import (
	"context"
	"errors"
	"net/http"
	"time"

	"signet/internal/waiting"
)

// pollInterval is how often Run reads credentials that may change while their token works, and
// refused ones, which may have been corrected.
const pollInterval = 2 * time.Second

// Run logs in, renews the token, and logs in again if the token cannot be renewed. It does so until
// ctx ends, whatever happens to Vault. Then it revokes the token, if the token was made for this Conn,
// and returns the error of ctx.
//
// vault/api has a LifetimeWatcher for the same purpose, but it does not fit. After a "permission
// denied" it sleeps until the lease ends, and so does not notice a revoked token. If a renewal
// fails late, it loses the error and loops without a pause. It also reports no error when the
// maximum lifetime ends.
func (c *Conn) Run(ctx context.Context) error {
	defer c.revoke(ctx)
	r := runner{c: c}
	for {
		select {
		case <-time.After(r.step(ctx)):
		case <-c.wake:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// runner is the state of Run.
type runner struct {
	c *Conn

	// Of the session that is in use.
	session  *session
	due      time.Time // when keepAlive must be called next; zero = never
	failures int       // renewals in a row that have failed in an outage
	refused  bool      // Vault does not renew the token any more

	// For allowLoginIfChanged.
	cluster   string    // the id of the cluster that answered last
	checkedAt time.Time // when it was asked
}

// step does what is due, and returns the pause until the next step.
func (r *runner) step(ctx context.Context) time.Duration {
	c := r.c
	r.allowLoginIfChanged(ctx)

	// Without a session, log in.
	s := c.currentSession()
	if s == nil {
		if _, err := c.ensureSession(ctx); err != nil {
			return c.backoff()
		}
		s = c.currentSession()
		if s == nil {
			return 0 // a request has already found the new token dead
		}
	}

	// With another supplied token, log in again. An error is ignored: another program may just be writing
	// the file.
	if !s.ours && c.backoff() == 0 {
		credentials, err := c.login.read()
		if err == nil && credentials.fingerprint() != s.credentials {
			_ = c.relogin(ctx) // it logs its errors, and the old token stays in use
			return c.backoff()
		}
	}

	// Renew or replace the token if that is due.
	if s != r.session {
		r.session = s
		r.due = s.due()
		r.failures = 0
		r.refused = false
	}
	isDue := !r.due.IsZero() && !time.Now().Before(r.due)
	if isDue {
		r.keepAlive(ctx, s)
	}

	// The next step comes when the token is due, or when the credentials must be read again.
	pause := time.Hour
	if !r.due.IsZero() {
		pause = min(pause, time.Until(r.due))
	}
	if !s.ours {
		pause = min(pause, pollInterval)
	}
	return max(pause, 0)
}

// due returns when the token must be renewed or replaced, zero if never. That is after 56% to 70%
// of its lease, so that there is time for more attempts.
func (s *session) due() time.Time {
	early := waiting.Jitter(s.ttl * 7 / 10)
	switch {
	case s.forever:
		return time.Time{}
	case s.isRenewalUseful():
		return s.grantedAt.Add(max(early, 500*time.Millisecond)) // renewals of a very short lease need pauses too
	case s.ours:
		return s.grantedAt.Add(early)
	default:
		return s.grantedAt.Add(s.ttl) // only the token's owner can replace it before that
	}
}

// isRenewalUseful reports whether to renew the token. Near its maximum lifetime, a token of our own
// login is not renewed, because a new login replaces it. A supplied token still is, because only its
// owner can replace it.
func (s *session) isRenewalUseful() bool {
	if s.capped && s.ours {
		return false
	}
	return s.renewable
}

// keepAlive renews the token, or replaces it by a new login if a renewal is not useful or was refused.
func (r *runner) keepAlive(ctx context.Context, s *session) {
	c := r.c
	if r.refused || !s.isRenewalUseful() || s.left() <= 0 {
		r.replaceToken(ctx)
		return
	}
	renewed, err := c.renew(ctx, s)
	switch {
	case err == nil:
		c.replace(s, renewed)
	case errors.Is(err, ErrTokenInvalid):
		c.log.WarnContext(ctx, "vault's token is dead before its time: logging in again", "method", c.login.method)
		c.forget(s)
		_, _ = c.ensureSession(ctx) // it logs its errors, and the next step tries again
	case errors.Is(err, ErrUnavailable):
		pause := min(retrySoon.pause(r.failures), max(0, s.left()))
		r.due = time.Now().Add(pause)
		r.failures++
	default:
		c.log.WarnContext(ctx, "vault does not renew the token: a new login must replace it", "method", c.login.method, "left", s.left().Round(time.Second), "error", err)
		r.refused = true // r.due has passed, so the next step replaces the token
		if !s.ours {
			r.due = time.Now().Add(s.left()) // only the token's owner can replace it before that
		}
	}
}

// replaceToken logs in, unless a login has just failed. After a success, the next step finds the new session,
// and computes when that is due. A login with a supplied token makes a new session too, even if the token is
// the same.
func (r *runner) replaceToken(ctx context.Context) {
	c := r.c
	if c.backoff() == 0 && c.relogin(ctx) == nil {
		return
	}
	r.due = time.Now().Add(c.backoff())
}

// renew extends the lease by as much as Vault grants. It does not ask for a certain time: Vault
// may grant less, and says so only in a warning, so that only the lease in the answer counts.
func (c *Conn) renew(ctx context.Context, s *session) (*session, error) {
	at := time.Now()
	r, err := c.send(ctx, call{op: opRenew, method: http.MethodPost, path: "auth/token/renew-self", in: struct{}{}, token: s.token, cert: s.cert})
	if err != nil {
		return nil, err
	}
	if r.auth == nil {
		return nil, &Error{Op: opRenew, Path: "auth/token/renew-self", Messages: []string{"an answer without a lease"}, kind: ErrMalformed}
	}
	renewed := *s
	renewed.grantedAt = at
	renewed.ttl = time.Duration(r.auth.LeaseDuration) * time.Second
	renewed.renewable = r.auth.Renewable
	// If Vault grants clearly less than before, the lease ends with the token's maximum lifetime.
	renewed.capped = renewed.ttl < s.longestTTL*9/10
	renewed.longestTTL = max(s.longestTTL, renewed.ttl)
	if renewed.capped && !s.ours {
		renewed.longestTTL = renewed.ttl // the next renewal is compared with this one
		if !s.capped {
			c.log.WarnContext(ctx, "vault's token nears its maximum lifetime and renewing extends it no further: replace it", "method", c.login.method, "left", renewed.ttl)
		}
	}
	return &renewed, nil
}

// replace puts renewed in the place of s, unless another token has come into use in the meantime.
func (c *Conn) replace(s, renewed *session) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current != nil && c.current.token == s.token {
		c.current = renewed
	}
}

// allowLoginIfChanged ends the pause after a refused login if a new login may succeed: because the
// credentials have changed since, or because another cluster of Vault answers than before.
func (r *runner) allowLoginIfChanged(ctx context.Context) {
	c := r.c
	c.mu.Lock()
	failed := c.failed
	c.mu.Unlock()
	if failed.reaction == nil || failed.reaction == retrySoon {
		return
	}
	credentials, err := c.login.read()
	maySucceed := err == nil && credentials.fingerprint() != failed.credentials
	if failed.reaction == retryLoginSeldom && r.isOtherCluster(ctx) {
		maySucceed = true
	}
	if maySucceed {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.failed.endPause()
	}
}

// isOtherCluster reports whether another cluster answers than at the last call. It asks at most
// every ten seconds.
func (r *runner) isOtherCluster(ctx context.Context) bool {
	if time.Since(r.checkedAt) < 10*time.Second {
		return false
	}
	r.checkedAt = time.Now()
	answer, err := r.c.sendOnce(ctx, call{op: "read", method: http.MethodGet, path: health})
	if err != nil {
		return false
	}
	before := r.cluster
	r.cluster = answer.Cluster
	return before != "" && before != answer.Cluster
}

// backoff returns the pause until the next login may be tried; 0 = it may be tried at once. The pause is
// never longer than pollInterval, because allowLoginIfChanged must check again after that time whether a
// login may succeed.
func (c *Conn) backoff() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return min(max(0, time.Until(c.failed.notBefore)), pollInterval)
}

// revoke revokes a token that was made for this Conn. It does not wait long: if it fails, the
// token ends with its lease.
func (c *Conn) revoke(ctx context.Context) {
	s := c.currentSession()
	if s == nil || !s.ours {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.timeout)
	defer cancel()
	_, err := c.sendOnce(ctx, call{op: "revoke", method: http.MethodPost, path: "auth/token/revoke-self", token: s.token})
	if err != nil {
		c.log.WarnContext(ctx, "revoking our vault token", "error", err)
		return
	}
	c.forget(s)
}
