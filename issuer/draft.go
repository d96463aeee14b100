package issuer

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"time"

	"signet/audit"
	"signet/clients"
	"signet/refresh"
	"signet/signer"
)

// draft is an access token that is yet to be signed. Each grant makes one, dates it, and passes it to sign.
type draft struct {
	caller *Caller
	ring   string
	ttl    time.Duration
	claims signer.Claims
	record audit.Record // the token's issuance record
}

// newDraft returns a draft with the ring and the life that the client's policy says, or else the configuration.
func (i *Issuer) newDraft(caller *Caller, grant clients.Grant, claims signer.Claims) draft {
	ring := cmp.Or(caller.Ring, i.cfg.DefaultRing)
	d := draft{caller: caller, ring: ring, ttl: i.policyTTL(caller.Client, ring), claims: claims, record: caller.Record}
	d.record.Grant = string(grant)
	return d
}

// beginAt sets both dates from one reading of the clock. They are written in whole seconds. If a second ended between
// two readings, the iat and the exp of a token that should live for one second could be the same.
func (d *draft) beginAt(now time.Time) {
	d.claims.IssuedAt = now
	d.claims.Expiry = now.Add(d.ttl)
}

// endBy shortens the life of the token if it would outlast the limit.
func (d *draft) endBy(limit time.Time) {
	if limit.Before(d.claims.Expiry) {
		d.claims.Expiry = limit
	}
}

// endsAtOnce reports whether the token would not be valid for a single second.
func (d *draft) endsAtOnce() bool { return d.claims.Expiry.Unix() <= d.claims.IssuedAt.Unix() }

// sign has Vault sign a draft, and then judges the client once more.
func (i *Issuer) sign(ctx context.Context, d *draft) (*Response, error) {
	d.claims.ID = newTokenID()
	d.claims.BoundKey = d.caller.BoundKey
	token, err := i.cfg.Signer.Sign(ctx, d.ring, d.claims, d.record)
	if err != nil {
		return nil, err
	}
	// The client's secret may have leaked, and have been taken out while Vault signed. The token's iat may then lie
	// after the revocation that follows.
	if !i.cfg.Clients.IsUnchanged(d.caller.Client) {
		i.withheld(d.caller, token, ErrClientChanged)
		return nil, ErrClientChanged
	}
	return &Response{
		AccessToken: token.Compact, TokenType: typeOf(&token.Claims), Scope: token.Claims.Scope, token: token,
		ExpiresIn: token.Claims.Expiry.Unix() - token.Claims.IssuedAt.Unix(),
	}, nil
}

// withRefreshToken calls store, and adds its refresh token to the response with a signed access token. If store fails or
// panics, no client gets the access token, and an issuance record says that it was withheld.
func (i *Issuer) withRefreshToken(caller *Caller, response *Response, store func() (string, refresh.Session, error)) (*Response, error) {
	hasReturned := false
	defer func() {
		if !hasReturned { // store has panicked
			i.withheld(caller, response.token, ErrPanic)
		}
	}()
	refreshToken, session, err := store()
	hasReturned = true
	if err != nil {
		i.withheld(caller, response.token, err)
		return nil, err
	}
	response.RefreshToken = refreshToken
	response.RefreshExpiresIn = max(0, int64(session.IdleExpiresAt.Sub(i.cfg.Now())/time.Second))
	return response, nil
}

// newTokenID returns a jti of 128 random bits. It never begins with a dash, because people pass
// jtis to commands, which would take such a jti for a flag.
func newTokenID() string {
	for {
		var bits [16]byte
		_, _ = rand.Read(bits[:]) // it never fails
		var id [22]byte           // an array, to save an allocation for each token
		base64.RawURLEncoding.Encode(id[:], bits[:])
		if id[0] != '-' {
			return string(id[:])
		}
	}
}
