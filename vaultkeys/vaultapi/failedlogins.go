package vaultapi

import (
	"errors"
	"time"

	"signet/internal/waiting"
)

// failedLogins has the logins that have failed since the last success, and says when the next one may be
// tried. The zero value is for none.
type failedLogins struct {
	count       int         // in a row, for one reason and with the same credentials
	err         error       // what callers get until the next login may be tried
	notBefore   time.Time   // when the next login may be tried
	reaction    *reaction   // to the last one; nil = none has failed since endPause
	credentials fingerprint // of the last one; zero = no credentials were read
	refused     fingerprint // of the last credentials that Vault refused as wrong; stays after a success
}

// add adds a login that has failed because of cause, and returns the pause until the next one. haveWorked
// says that Vault has accepted these credentials before.
func (f *failedLogins) add(cause error, credentials fingerprint, haveWorked bool) (pause time.Duration) {
	reaction := reactionTo(cause)
	if reaction == retryLoginSeldom {
		// Vault refused the credentials as wrong. But they may be so new that the node which answered does not
		// know them yet. So after their first refusal, the next login is tried within seconds. After the second
		// one, or if they have worked before, it is tried only after an hour.
		mayBeNew := !haveWorked && credentials != f.refused
		if mayBeNew {
			reaction = retryNewCredentials
		}
		f.refused = credentials
	}
	if reaction != f.reaction || credentials != f.credentials {
		f.count = 0 // another reason, or other credentials: the pauses begin anew
	}
	pause = reaction.pause(f.count)
	f.count++
	f.err = loginError(cause, reaction)
	f.notBefore = time.Now().Add(pause)
	f.reaction = reaction
	f.credentials = credentials
	return pause
}

// endPause allows the next login at once. It is called when that login may succeed, because the credentials
// have changed, or another cluster answers. If the login fails all the same, add begins the pauses anew. count
// stays until then, because a success after failures is logged as a recovery.
func (f *failedLogins) endPause() {
	f.notBefore = time.Time{}
	f.reaction = nil
}

// reaction says when a [Conn] tries the next login after a failed one: at first after the duration first,
// then after twice as long each time, up to longest. The code compares pointers to the values below, to see
// which reaction it is.
type reaction struct{ first, longest time.Duration }

var (
	// retrySoon is for outages: the login failed because of an ErrUnavailable. The pauses are short, so that
	// Signet works again soon after Vault.
	retrySoon = &reaction{first: 250 * time.Millisecond, longest: 2 * time.Second}
	// retryLogin is for refusals that do not tell whether the credentials are wrong. Such a login may
	// be repeated without harm.
	retryLogin = &reaction{first: 5 * time.Second, longest: 10 * time.Second}
	// retryNewCredentials is for the first refusal of credentials: they may be so new that the
	// node which answered does not know them yet.
	retryNewCredentials = &reaction{first: 5 * time.Second, longest: 5 * time.Second}
	// retryLoginSeldom is for credentials that are wrong. Vault locks a role after some refused
	// logins, and counts those of all hosts together.
	retryLoginSeldom = &reaction{first: time.Hour, longest: 24 * time.Hour}
	// reportMistake is for all other refusals. An operator must correct something.
	reportMistake = &reaction{first: time.Second, longest: time.Minute}
)

// pause returns how long to wait after a failed login. failures is the number of logins that have
// failed before that one.
func (r *reaction) pause(failures int) time.Duration {
	const maxDoublings = 16 // longest is reached before, and the shift must not overflow
	doubled := r.first << min(failures, maxDoublings)
	return waiting.Jitter(min(doubled, r.longest))
}

// reactionTo returns the reaction to a failed login. err is why it has failed.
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

// loginError returns the error that Read and Write return after a failed login. err is the cause of the
// failure. The kind of the returned error is ErrLogin, or one of its two special cases, errSealedLogin and
// ErrLoginRejected. All three are also an ErrUnavailable: even if Vault has refused the credentials, it has
// not refused the request of the caller.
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
