package issuer

import (
	"context"

	"signet/clients"
	"signet/refresh"
)

// ListSessions returns a page of r.Owner's sessions, newest first. It also returns the
// cursor for the next page, which is empty if this page is the last. A client that may
// manage only its own sessions does not see the sessions that the subject has with other
// clients.
func (i *Issuer) ListSessions(ctx context.Context, caller *Caller, r refresh.ListRequest) (sessions []refresh.Session, next string, err error) {
	r.Owner, err = requireOwner(caller.Client, r.Owner)
	if err != nil {
		return nil, "", i.metrics.reject(ctx, "list_sessions", err)
	}
	sessions, next, err = i.cfg.Sessions.List(ctx, r)
	return sessions, next, i.metrics.reject(ctx, "list_sessions", err)
}

// RevokeSession revokes a session and its access tokens, and returns the number of sessions
// revoked (0 or 1). It revokes nothing if the session has already expired or been revoked, if
// the client may not manage the session, or if subject is set and differs from the
// session's subject.
func (i *Issuer) RevokeSession(ctx context.Context, caller *Caller, sid, subject string) (n int, err error) {
	owner, err := permittedOwner(caller.Client, refresh.Owner{Subject: subject})
	if err != nil {
		return 0, i.metrics.reject(ctx, "end_sessions", err)
	}

	revoked, confirmed, err := i.cfg.Sessions.RevokeOrConfirm(ctx, sid, owner)
	if revoked {
		n = 1
	}

	// A revocation may succeed despite an error. Its retry then revokes nothing, but must be
	// recorded, because the audit relies only on confirmed revocations.
	if confirmed || err != nil {
		r := caller.Record
		r.Kind = "session"
		r.SID = sid
		i.recordRevocation(r, err)
	}
	if err == nil && !confirmed && subject != "" {
		err = i.rejectIfMissed(ctx, owner)
	}
	return n, i.metrics.reject(ctx, "end_sessions", err)
}

// RevokeSessions revokes all sessions of the given owner, which is a subject, a client, or
// the combination of a subject and a client. It also revokes every access token issued to
// that owner so far, including tokens that do not belong to a session.
//
// It returns the number of sessions revoked. If it runs out of time while counting them,
// n is a lower bound and more is set to true. A revocation that has [Missed] is stored, but fails.
func (i *Issuer) RevokeSessions(ctx context.Context, caller *Caller, owner refresh.Owner) (n int, more bool, err error) {
	owner, err = requireOwner(caller.Client, owner)
	if err != nil {
		return 0, false, i.metrics.reject(ctx, "end_sessions", err)
	}
	n, more, err = i.cfg.Sessions.RevokeAll(ctx, owner)
	r := caller.Record
	r.Kind = "sessions"
	r.Subject = owner.Subject
	r.Owner = owner.ClientID
	r.Count = n
	i.recordRevocation(r, err)
	if err == nil && n == 0 && !more {
		err = i.rejectIfMissed(ctx, owner)
	}
	return n, more, i.metrics.reject(ctx, "end_sessions", err)
}

// permittedOwner restricts o to the client's own sessions, unless the client is allowed to
// manage the sessions of all clients.
func permittedOwner(client *clients.Client, o refresh.Owner) (refresh.Owner, error) {
	switch {
	case client.Sessions == clients.SessionsAll:
		return o, nil
	case client.Sessions != clients.SessionsOwn:
		return o, Reject(AccessDenied, "this client may not list or revoke sessions")
	case o.ClientID != "" && o.ClientID != client.ID:
		return o, Reject(AccessDenied, "this client may only list and revoke its own sessions")
	}
	o.ClientID = client.ID
	return o, nil
}

// requireOwner is like permittedOwner, but it fails if the resulting owner is empty,
// because an empty owner would match every session.
func requireOwner(client *clients.Client, o refresh.Owner) (refresh.Owner, error) {
	o, err := permittedOwner(client, o)
	if err != nil {
		return o, err
	}
	if o == (refresh.Owner{}) {
		return o, Reject(InvalidRequest, "specify a subject, a client or both")
	}
	return o, nil
}
