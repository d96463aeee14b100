package issuer

import (
	"context"
	"maps"

	"signet/clients"
)

// clientCredentials issues a token whose subject is the client itself (RFC 6749 section
// 4.4). There is no refresh token, since the client can always request another access
// token.
func (i *Issuer) clientCredentials(ctx context.Context, caller *Caller, r TokenRequest) (*Response, error) {
	claims, err := policyClaims(caller.Client, caller.ID, r.Scope, r.Audience)
	if err != nil {
		return nil, err
	}
	claims.Custom = caller.OwnClaims
	if caller.CopiedClaims != nil {
		claims.Custom = maps.Clone(caller.CopiedClaims)
		maps.Copy(claims.Custom, caller.OwnClaims)
	}
	d := i.newDraft(caller, clients.GrantClientCredentials, claims)
	if err := d.narrowDetails(r.Details); err != nil {
		return nil, err
	}
	d.setIssuedAt(i.cfg.Now())
	return i.sign(ctx, &d)
}
