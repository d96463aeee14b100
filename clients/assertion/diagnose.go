package assertion

import (
	"errors"

	"signet/clients"
	"signet/internal/cause"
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
	detailed := *validationErr
	detailed.Detail = detail
	return &detailed
}

// noMatchError rejects a workload's token that no rule admits.
func noMatchError(reason, detail string, mismatch clients.Mismatch) error {
	return &ValidationError{Reason: reason, Detail: detail, Mismatch: mismatch, Cause: *cause.UnverifiedToken(cause.NoMatchingRule)}
}

// markVerified returns a copy of err that says that the signature of the token with the
// claims c was verified. It returns err itself unless err is a ValidationError.
func markVerified(err error, c *claims) error {
	validationErr, ok := errors.AsType[*ValidationError](err)
	if !ok {
		return err
	}
	verified := *validationErr
	verified.Cause = *cause.VerifiedToken(verified.Cause.Kind, "", c.id)
	return &verified
}

// unknownIssuerError returns the error for an iss claim that matches no configured issuer
// exactly. If an issuer's URL is a near match (see [clients.IsSameIssuer]), the error's
// Detail names that issuer.
func (v *Verifier) unknownIssuerError(c *claims) error {
	kind := cause.OtherIssuer
	if _, known := v.cfg.Clients.Lookup(c.issuer); !known && c.issuer == c.subject { // a private_key_jwt
		kind = cause.UnknownClient
	}
	err := reject(kind, "iss is neither a configured issuer nor the ID of a client that has public keys")
	if similar := v.cfg.Clients.Issuers(c.issuer); len(similar) > 0 {
		return withDetail(err, "issuer "+similar[0].Name+" is configured as "+logsafe.Quote(similar[0].URL)+", and iss must match that exactly")
	}
	return err
}
