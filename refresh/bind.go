package refresh

import (
	"context"
	"errors"
)

// A refresh can restrict its session, by binding it to a proof-of-possession key or by adding
// authorization_details. Those are the only changes ever made to a record's body. They happen in the
// commit that rotates the token, so of two concurrent refreshes with different keys, only one succeeds.

// Bind has Commit bind the session to the key with the given thumbprint. It does nothing if the key
// is empty or the session is already bound.
func (a *Attempt) Bind(key string) {
	if key == "" || a.Session.BoundKey != "" {
		return
	}
	a.Session.BoundKey, a.Session.BoundLate = key, true
	a.newBody = encodeBody(&a.Session)
}

// RequireDetails has Commit set the session's HasDetails.
func (a *Attempt) RequireDetails() {
	if a.Session.HasDetails {
		return
	}
	a.Session.HasDetails = true
	a.newBody = encodeBody(&a.Session)
}

// checkKey rejects a refresh whose key is not the session's.
//
// The key comes before reuse, so that an attacker without it cannot revoke the session with a used
// token. A session that was bound late is the exception. An attacker may have bound it with a stolen
// token, and only the user's replay of that token can reveal the theft. A retry would have the same
// key, so no grace period applies.
func (s *Store) checkKey(ctx context.Context, a *Attempt, key string) error {
	if key == "" || a.Session.BoundKey == "" || a.Session.BoundKey == key {
		return nil
	}
	if a.Session.BoundLate && a.token.generation < a.checked.record.generation {
		a.policy.Grace, a.policy.LostAfter = 0, 0
		return s.revokeForReuse(ctx, a, a.checked)
	}
	return invalid(CauseKey)
}

var errJustRestricted = errors.New("a concurrent refresh has bound the session to a key, or added authorization_details")

// rejectChanged returns the error for a record whose body has changed since the check. Either a
// concurrent refresh has restricted the session, and a retry is checked against that restriction, or
// someone has tampered with the record.
func (s *Store) rejectChanged(ctx context.Context, a *Attempt, v verdict) error {
	if _, err := s.sessionFrom(ctx, a.sid, v); causeOf(err) == CauseTampered {
		s.report(ctx, a.event(EventTampered, v))
		return err
	}
	return unavailable("evaluating a refresh token", errJustRestricted)
}
