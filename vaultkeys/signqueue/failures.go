package signqueue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/time/rate"

	"signet/signer"
	"signet/vaultkeys/vaultapi"
)

// This file says what the error of a request to Vault means: for signBatch, for the callers, and for the
// metrics and the log.

// unanswered reports whether a request may have reached Vault, and got no answer.
func unanswered(err error) bool {
	if errors.Is(err, context.DeadlineExceeded) {
		return true
	}
	failure, ok := errors.AsType[*vaultapi.Error](err)
	// Status 0 means that there was no answer. Other operations than "write" are those of the login,
	// which comes before the request for signatures.
	return ok && failure.Status == 0 && failure.Op == "write"
}

// classify wraps the error of a request into one of the errors that callers of [Queue.Sign] know.
//
// It returns signer.ErrVersionRefused if Vault refused the key version, or after a second faulty reply:
// then Vault's key with this version number is probably not the key in the token's header. On this
// error the signer reads from the ring which key signs. If that is another key, the signer makes a new
// header and tries again. If not, it returns signer.ErrUnavailable to its own caller.
//
// All other errors become signer.ErrUnavailable, also that of a journal that cannot be written.
func classify(err error) error {
	if errors.Is(err, vaultapi.ErrVersionRefused) || errors.Is(err, errFaulty) {
		return fmt.Errorf("%w: %w", signer.ErrVersionRefused, err)
	}
	return fmt.Errorf("%w: %w", signer.ErrUnavailable, err)
}

// reportFailure counts and logs a request to Vault that gave no signatures. items is how many signatures
// the request asked for.
func (q *Queue) reportFailure(l *lane, items int, err error) {
	reason := reasonOf(err)
	q.metrics.failures.WithLabelValues(l.key.ring, reason).Inc()
	// These failures are normal and not logged: Vault refuses a version after min_encryption_version was
	// raised above it, and requests fail when the queue ends.
	if reason == reasonRefused || q.life.Err() != nil {
		return
	}
	c := cmp.Or(q.complaints[reason], q.complaints[""])
	c.limit.Do(func() {
		q.cfg.Logger.Log(q.life, c.level, c.text, "ring", l.key.ring, "version", l.key.version, "items", items, "error", err)
	})
}

// complaint is a log line about requests to Vault that fail. It is written once in ten seconds at most,
// because with a wrong policy in Vault, for example, every request fails in the same way.
type complaint struct {
	level slog.Level
	text  string
	limit rate.Sometimes
}

// newComplaints returns the complaints by the reason of the failure; "" is for all other reasons.
func newComplaints() map[string]*complaint {
	complaints := map[string]*complaint{
		reasonFaulty: {level: slog.LevelError, text: "a signature from Vault is not what was asked for: the batch was discarded"},
		reasonDenied: {level: slog.LevelError, text: "Vault denies signing: the policy or the login of the issuer is wrong; see signet vault init"},
		reasonBad:    {level: slog.LevelError, text: "Vault does not accept the request to sign"},
		reasonQuota:  {level: slog.LevelWarn, text: "a rate limit quota of Vault's delays signatures"},
		"":           {level: slog.LevelWarn, text: "Vault cannot be asked to sign"},
	}
	for _, c := range complaints {
		c.limit.Interval = 10 * time.Second
	}
	return complaints
}

// The reasons for which newComplaints or reportFailure have a special case.
const (
	reasonFaulty  = "faulty"
	reasonDenied  = "denied"
	reasonBad     = "bad_request"
	reasonRefused = "version_refused"
	reasonQuota   = "rate_limited"
)

// reasonOf returns why a request gave no signature, as a metric's label.
func reasonOf(err error) string {
	switch {
	case errors.Is(err, errFaulty):
		return reasonFaulty
	case errors.Is(err, vaultapi.ErrPermissionDenied), errors.Is(err, vaultapi.ErrTokenInvalid):
		return reasonDenied
	case errors.Is(err, vaultapi.ErrBadRequest), errors.Is(err, vaultapi.ErrNotFound):
		return reasonBad
	case errors.Is(err, vaultapi.ErrVersionRefused):
		return reasonRefused
	case errors.Is(err, vaultapi.ErrRateLimited):
		return reasonQuota
	case errors.Is(err, vaultapi.ErrSealed):
		return "sealed"
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	}
	return "unavailable"
}
