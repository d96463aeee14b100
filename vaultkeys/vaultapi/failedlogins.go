package vaultapi

import (
	"errors"
	"time"

	"signet/internal/wait"
)

// failedLogins tracks login failures since the last success and decides when to retry. The
// zero value means no failures.
type failedLogins struct {
	count       int          // consecutive failures with the same policy and credentials
	err         error        // returned to callers until notBefore
	notBefore   time.Time    // earliest time of the next attempt
	policy      *retryPolicy // policy that applied to the last failure; nil after resetBackoff
	credentials fingerprint  // credentials last tried; zero if they could not be read
	rejected    fingerprint  // credentials last rejected as invalid; retained after a success
}

// add records a failed login and returns the delay before the next attempt. The
// workedBefore argument is true if Vault has previously accepted these credentials.
func (f *failedLogins) add(cause error, credentials fingerprint, workedBefore bool) (delay time.Duration) {
	policy := retryPolicyFor(cause)
	if policy == retryBadCredentials {
		// Rejected credentials may be too new to have reached this Vault node, so retry
		// within seconds after the first rejection. Wait an hour if they are rejected again
		// or if they have worked before.
		mayBeNew := !workedBefore && credentials != f.rejected
		if mayBeNew {
			policy = retryNewCredentials
		}
		f.rejected = credentials
	}

	if policy != f.policy || credentials != f.credentials {
		f.count = 0 // restart the backoff
	}
	delay = policy.delay(f.count)

	f.count++
	f.err = loginError(cause, policy)
	f.notBefore = time.Now().Add(delay)
	f.policy = policy
	f.credentials = credentials
	return delay
}

// resetBackoff allows the next login to be attempted immediately. It is called after the
// credentials or the Vault cluster have changed. If that login fails, the backoff starts
// over. The failure count is preserved so that a successful login is logged as a recovery.
func (f *failedLogins) resetBackoff() {
	f.notBefore = time.Time{}
	f.policy = nil
}

// A retryPolicy is an exponential backoff for logins. The delay starts at initial and
// doubles until it reaches limit. The policies below are compared by pointer identity.
type retryPolicy struct{ initial, limit time.Duration }

var (
	// retrySoon is for ErrUnavailable. Delays are short so that Signet recovers soon after
	// Vault does.
	retrySoon = &retryPolicy{initial: 250 * time.Millisecond, limit: 2 * time.Second}
	// retryLogin is for rejections that might have a cause other than bad credentials.
	// Retrying is harmless.
	retryLogin = &retryPolicy{initial: 5 * time.Second, limit: 10 * time.Second}
	// retryNewCredentials is for the first rejection of credentials that may not have
	// replicated yet.
	retryNewCredentials = &retryPolicy{initial: 5 * time.Second, limit: 5 * time.Second}
	// retryBadCredentials is for invalid credentials. Delays are long because Vault locks a
	// role out after several failed logins, which it counts across all hosts.
	retryBadCredentials = &retryPolicy{initial: time.Hour, limit: 24 * time.Hour}
	// retryMisconfigured is for all other rejections, which an operator must fix.
	retryMisconfigured = &retryPolicy{initial: time.Second, limit: time.Minute}
)

// delay returns how long to wait after a failed login, given the number of earlier
// failures.
func (p *retryPolicy) delay(failures int) time.Duration {
	const maxDoublings = 16 // enough to reach the limit, without overflowing the shift
	doubled := p.initial << min(failures, maxDoublings)
	return wait.Jitter(min(doubled, p.limit))
}

func retryPolicyFor(err error) *retryPolicy {
	switch {
	case errors.Is(err, errWrongCredentials):
		return retryBadCredentials
	case errors.Is(err, errLoginDenied):
		return retryLogin
	case errors.Is(err, ErrUnavailable):
		return retrySoon
	}
	return retryMisconfigured
}

// loginError wraps the cause of a failed login in the error that Read and Write return.
// That error's kind is ErrLogin or one of its more specific forms. They all match
// ErrUnavailable, because Vault has not rejected the caller's own request.
func loginError(err error, policy *retryPolicy) error {
	e := &Error{Op: opLogin, Path: "auth", Messages: []string{err.Error()}, kind: ErrLogin}
	if apiErr, ok := errors.AsType[*Error](err); ok {
		e.Path = apiErr.Path
		e.Status = apiErr.Status
		e.Messages = apiErr.Messages
		e.Remedy = apiErr.Remedy
		e.Cause = apiErr.Cause
	}

	switch {
	case errors.Is(err, ErrSealed):
		e.kind = errSealedLogin
	case errors.Is(err, ErrUnreadable):
		e.kind = errUnreadableLogin
	case errors.Is(err, errWrongAddress):
		e.kind = ErrAddressRejected
	case policy != retrySoon:
		e.kind = ErrLoginRejected
	}
	return e
}
