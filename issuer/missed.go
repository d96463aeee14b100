package issuer

import (
	"context"
	"errors"

	"signet/refresh"
)

// The reasons why a revocation is known to have missed.
var (
	ErrUnknownClient     = errors.New("Signet has never known that client") //nolint:staticcheck // ST1005: a proper noun
	ErrImpossibleSubject = errors.New("no current client can have a token for that subject")
)

// KnownNames says which names a token can have. A *clients.Registry and a clients.Roster implement it.
type KnownNames interface {
	MayHaveClient(id string) bool
	MayHaveSubject(id, subject string) bool
}

// Missed explains why a revocation for o ended no session, if the cause must be a mistake. It
// returns nil for a possible user who has no session, and for a client that has been removed.
// The remembers function reports whether a client was configured once.
func Missed(ctx context.Context, known KnownNames, remembers func(context.Context, string) (bool, error), o refresh.Owner) error {
	neverKnown := func(id string) bool {
		if known.MayHaveClient(id) {
			return false
		}
		remembered, err := remembers(ctx, id)
		return err == nil && !remembered
	}

	if o.ClientID != "" && neverKnown(o.ClientID) {
		return ErrUnknownClient
	}
	if o.Subject == "" || known.MayHaveSubject(o.ClientID, o.Subject) {
		return nil
	}
	// A client is the subject of its own tokens, even after it has been removed.
	if o.ClientID == "" && !neverKnown(o.Subject) {
		return nil
	}
	return ErrImpossibleSubject
}

// rejectIfMissed is called after a revocation for o that ended no session.
func (i *Issuer) rejectIfMissed(ctx context.Context, o refresh.Owner) error {
	switch err := Missed(ctx, i.cfg.Clients, i.cfg.Remembers, o); {
	case errors.Is(err, ErrUnknownClient):
		return Reject(InvalidRequest, "no session was revoked, and %v; check the client's ID", err)
	case err != nil:
		return Reject(InvalidRequest, "no session was revoked, and %v; send the subject exactly as in the token's sub claim, including any prefix, or name the removed client", err)
	}
	return nil
}
