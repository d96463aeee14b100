package assertion

import (
	"errors"

	"signet/internal/logsafe"
)

// withDetail returns err with detail prepended to its Detail, if err is a ValidationError.
// It copies the error, because some are shared.
func withDetail(err error, detail string) error {
	invalid, ok := errors.AsType[*ValidationError](err)
	if !ok {
		return err
	}
	if invalid.Detail != "" {
		detail += "; " + invalid.Detail
	}
	return &ValidationError{Reason: invalid.Reason, Detail: detail}
}

// unknownIssuer returns the rejection for an iss that matches no issuer. The detail names any
// configured issuer that differs only in spelling.
func (v *Verifier) unknownIssuer(iss string) error {
	err := reject("iss is neither a configured issuer nor a client with keys")
	if similar := v.cfg.Clients.Issuers(iss); len(similar) > 0 {
		return withDetail(err, "issuer "+similar[0].Name+" is configured as "+logsafe.Quote(similar[0].URL)+", but must match exactly")
	}
	return err
}
