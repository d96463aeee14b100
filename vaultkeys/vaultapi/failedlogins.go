package vaultapi

import (
	"errors"
	"time"

	"signet/internal/waiting"
)

// failedLogins tracks login failures since the last success and decides when to retry. The
// zero value means no failures.
type failedLogins struct {
	count       int         // consecutive failures with the same policy and credentials
	err         error       // returned to callers until notBefore
	notBefore   time.Time   // earliest next attempt
	reaction    *reaction   // for the last failure; nil after resetBackoff
	credentials fingerprint // last tried; zero if they could not be read
	refused     fingerprint // last rejected as invalid; kept after a success
}

// add records a failed login and returns the delay before the next attempt. workedBefore
// reports whether Vault has previously accepted these credentials.
func (f *failedLogins) add(cause error, credentials fingerprint, haveWorked bool) (pause time.Duration) {
	reaction := reactionTo(cause)
	if reaction == retryLoginSeldom {
		// Rejected credentials may be too new to have reached this node, so retry within
		// seconds the first time. Wait an hour if they are rejected again or have worked
		// before.
		mayBeNew := !haveWorked && credentials != f.refused
		if mayBeNew {
			reaction = retryNewCredentials
		}
		f.refused = credentials
	}
	if reaction != f.reaction || credentials != f.credentials {
		f.count = 0 // restart the backoff
	}
	pause = reaction.pause(f.count)
	f.count++
	f.err = loginError(cause, reaction)
	f.notBefore = time.Now().Add(pause)
	f.reaction = reaction
	f.credentials = credentials
	return pause
}

// resetBackoff allows an immediate login, after the credentials or the cluster have changed.
// Another failure restarts the backoff. count is kept so that a success is logged as a
// recovery.
func (f *failedLogins) endPause() {
	f.notBefore = time.Time{}
	f.reaction = nil
}

// A retryPolicy is an exponential backoff for logins, doubling from initial up to limit. The
// policies below are compared by pointer identity.
type reaction struct{ first, longest time.Duration }

var (
	// retrySoon is for ErrUnavailable. Delays are short so that Signet recovers soon after
	// Vault does.
	retrySoon = &reaction{first: 250 * time.Millisecond, longest: 2 * time.Second}
	// retryLogin is for rejections that may not be due to the credentials. Retrying is
	// harmless.
	retryLogin = &reaction{first: 5 * time.Second, longest: 10 * time.Second}
	// retryNewCredentials is for the first rejection of credentials that may not have
	// replicated yet.
	retryNewCredentials = &reaction{first: 5 * time.Second, longest: 5 * time.Second}
	// retryBadCredentials is for invalid credentials. Vault locks a role out after several
	// failed logins, counted across all hosts.
	retryLoginSeldom = &reaction{first: time.Hour, longest: 24 * time.Hour}
	// retryMisconfigured is for all other rejections, which an operator must fix.
	reportMistake = &reaction{first: time.Second, longest: time.Minute}
)

// delay returns the wait after a failed login, given the number of earlier failures.
func (r *reaction) pause(failures int) time.Duration {
	const maxDoublings = 16 // enough to reach the limit, without overflowing the shift
	doubled := r.first << min(failures, maxDoublings)
	return waiting.Jitter(min(doubled, r.longest))
}

func reactionTo(err error) *reaction {
	switch {
	case errors.Is(err, errWrongCredentials):
		return retryLoginSeldom
	case errors.Is(err, errLoginDenied):
		return retryLogin
	case errors.Is(err, ErrUnavailable):
		return retrySoon
	}
	return reportMistake
}

// loginError wraps the cause of a failed login for Read and Write to return. Its kind is
// ErrLogin, errSealedLogin or ErrLoginRejected. All three match ErrUnavailable, because
// Vault has not rejected the caller's own request.
func loginError(err error, reaction *reaction) error {
	e := &Error{Op: opLogin, Path: "auth", Messages: []string{err.Error()}, kind: ErrLogin}
	if answered, ok := errors.AsType[*Error](err); ok {
		e.Path = answered.Path
		e.Status = answered.Status
		e.Messages = answered.Messages
	}
	switch {
	case errors.Is(err, ErrSealed):
		e.kind = errSealedLogin
	case reaction != retrySoon:
		e.kind = ErrLoginRejected
	}
	return e
}
