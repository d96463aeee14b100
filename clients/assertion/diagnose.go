package assertion

import (
	"errors"

	"signet/internal/logsafe"
)

// withDetail returns err with detail prepended to its Detail field, if err is a
// ValidationError. It returns a copy, because some errors are shared package variables.
func withDetail(err error, detail string) error {
	validationErr, ok := errors.AsType[*ValidationError](err)
	if !ok {
		return err
	}
	if validationErr.Detail != "" {
		detail += "; " + validationErr.Detail
	}
	return &ValidationError{Reason: validationErr.Reason, Detail: detail}
}

// unknownIssuerError returns the error for an iss claim that matches no configured issuer
// exactly. If an issuer's URL is a near match (see [clients.IsSameIssuer]), the error's
// Detail names that issuer.
func (v *Verifier) unknownIssuerError(iss string) error {
	err := reject("iss is neither a configured issuer nor the ID of a client that has public keys")
	if similar := v.cfg.Clients.Issuers(iss); len(similar) > 0 {
		return withDetail(err, "issuer "+similar[0].Name+" is configured as "+logsafe.Quote(similar[0].URL)+", and iss must match that exactly")
	}
	return err
}
