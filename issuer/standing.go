package issuer

import (
	"slices"
	"time"

	"signet/clients"
	"signet/internal/cause"
	"signet/refresh"
	"signet/signer"
)

// This file decides whether the current clients files still allow a token or a session. It revokes
// nothing, so restoring an entry restores both, and a replica with other files destroys neither.

// errClientUnclear maps to HTTP 503, because a rejection would log users out over what may be
// just a typo.
var errClientUnclear = &Error{
	Code:        Unavailable,
	Description: "the entry of the token's client in the clients file is invalid or unreadable; retry later",
	RetryAfter:  time.Second,
}

// checkClients returns [ErrInactive] if an access token's client, or one that exchanged the token
// earlier, is disabled or removed.
func (i *Issuer) checkClients(claims *signer.Claims) (err error) {
	chain := actorNames(claims.Actor, false)
	prior := chain[min(1, len(chain)):] // the first actor is the token's own client
	for _, id := range append(prior, claims.ClientID) {
		switch i.cfg.Clients.Standing(id) {
		case clients.Active:
		case clients.Unclear:
			err = errClientUnclear
		case clients.Withdrawn:
			kind := cause.UnknownClient
			if _, listed := i.cfg.Clients.Lookup(id); listed {
				kind = cause.DisabledClient
			}
			return inactiveError(cause.VerifiedToken(kind, id, claims.ID))
		}
	}
	return err
}

// allowsUser reports whether client's entry still allows what started s. If that depends on an
// issuer's invalid entry, it returns errIssuerRejected.
func allowsUser(registry *clients.Registry, client *clients.Client, s *refresh.Session) (allowed bool, err error) {
	if _, isClient := registry.Lookup(s.Subject); isClient {
		return false, nil
	}

	if s.Admission != "" {
		allowed = registry.Admits(client, clients.Admission(s.Admission))
	} else { // from /v1/tokens, or a federated session that 0.21.0 or an earlier release stored
		allowed = client.IsFederatedSubject(s.Subject) || client.AllowsSubject(s.Subject)
	}
	if !allowed && client.HasRejectedIssuer(s.Subject) {
		return false, errIssuerRejected
	}
	return allowed, nil
}

// suspension returns the cause for which client's entry rejects every refresh of s, whatever its
// parameters and its time, or "" if there is none. Its error is that of allowsUser.
func suspension(registry *clients.Registry, client *clients.Client, s *refresh.Session) (refresh.Cause, error) {
	allowed, err := allowsUser(registry, client, s)
	keepsScope := func(audience string) bool {
		return slices.Contains(client.Audiences, audience) && !forbidsAllScopes(client.ScopesFor([]string{audience}), s.Scope)
	}

	switch {
	case err != nil:
		return "", err
	case !allowed || !client.Allows(clients.GrantRefreshToken):
		return refresh.CauseSubject, nil
	case forbidsAllAudiences(client, s.Audience):
		return refresh.CauseAudience, nil
	case !slices.ContainsFunc(client.CanonicalAudiences(s.Audience), keepsScope), s.HasDetails && !client.CanSendDetails():
		return refresh.CauseScope, nil
	}
	return "", nil
}
