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
