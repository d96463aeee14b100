package issuer

import (
	"context"

	"signet/clients"
	"signet/refresh"
)

// ListSessions returns a page of the sessions of r.Owner, newest first, and the cursor of the next
// page. On the last page, the cursor is empty. A client that may only see its own sessions does not
// get the sessions that the subject has at other clients.
func (i *Issuer) ListSessions(ctx context.Context, caller *Caller, r refresh.ListRequest) (sessions []refresh.Session, next string, err error) {
	r.Owner, err = namedOwner(caller.Client, r.Owner)
	if err != nil {
		return nil, "", i.metrics.refusal("list_sessions", err)
	}
	sessions, next, err = i.cfg.Sessions.List(ctx, r)
	return sessions, next, i.metrics.refusal("list_sessions", err)
}

// EndSession ends the session with this sid, and every access token that belongs to the session.
// Nothing happens if the client may not end this session, if the session has already ended, or if
// subject is not empty and the session belongs to another subject. n is the number of sessions that
// were ended, 0 or 1.
func (i *Issuer) EndSession(ctx context.Context, caller *Caller, sid, subject string) (n int, err error) {
	owner, err := permittedOwner(caller.Client, refresh.Owner{Subject: subject})
	if err != nil {
		return 0, i.metrics.refusal("end_sessions", err)
	}
	ended, err := i.cfg.Sessions.Revoke(ctx, sid, owner)
	if ended {
		n = 1
	}
	if ended || err != nil { // after an error, the session may have ended
		r := caller.Record
		r.Kind = "session"
		r.SID = sid
		i.revoked(r, err)
	}
	return n, i.metrics.refusal("end_sessions", err)
}

// EndSessions ends all sessions of the owner, which is a subject, a client, or a subject at one
// client. It also ends every access token that the owner has got so far, even tokens without a
// session. n is how many sessions were ended. more = true means that even more sessions were ended,
// but there was no time to count them.
func (i *Issuer) EndSessions(ctx context.Context, caller *Caller, owner refresh.Owner) (n int, more bool, err error) {
	owner, err = namedOwner(caller.Client, owner)
	if err != nil {
		return 0, false, i.metrics.refusal("end_sessions", err)
	}
	n, more, err = i.cfg.Sessions.RevokeAll(ctx, owner)
	r := caller.Record
	r.Kind = "sessions"
	r.Subject = owner.Subject
	r.Owner = owner.ClientID
	r.Count = n
	i.revoked(r, err)
	return n, more, i.metrics.refusal("end_sessions", err)
}

// permittedOwner returns the requested owner o if the client may list and end the sessions of all
// clients. If the client may only do so with its own sessions, permittedOwner adds its ID to the
// owner, so that the request does not reach the sessions of others.
func permittedOwner(client *clients.Client, o refresh.Owner) (refresh.Owner, error) {
	switch {
	case client.Sessions == clients.SessionsAll:
		return o, nil
	case client.Sessions != clients.SessionsOwn:
		return o, Reject(AccessDenied, "this client may neither list nor end sessions")
	case o.ClientID != "" && o.ClientID != client.ID:
		return o, Reject(AccessDenied, "this client may list and end its own sessions only")
	}
	o.ClientID = client.ID
	return o, nil
}

// namedOwner returns the result of permittedOwner, or an error if that is an empty owner: the
// request would be for the sessions of everybody.
func namedOwner(client *clients.Client, o refresh.Owner) (refresh.Owner, error) {
	o, err := permittedOwner(client, o)
	if err != nil {
		return o, err
	}
	if o == (refresh.Owner{}) {
		return o, Reject(InvalidRequest, "name a subject, a client or both")
	}
	return o, nil
}
