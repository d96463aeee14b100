package issuer

import (
	"context"
	"slices"
	"time"

	"signet/signer"
)

// JWTResponse is the answer of [Issuer.JWT].
type JWTResponse struct {
	JWT string `json:"jwt"`
	// ExpiresIn is the life of the JWT, in seconds.
	ExpiresIn int64 `json:"expires_in"`
}

// JWT returns a JWT by which the client authenticates at another server. The profile describes
// it, and the client's policy must list the profile.
func (i *Issuer) JWT(ctx context.Context, caller *Caller, profile string) (*JWTResponse, error) {
	response, err := i.jwt(ctx, caller, profile)
	if err != nil {
		return nil, i.metrics.refusal("jwt", err)
	}
	return response, nil
}

func (i *Issuer) jwt(ctx context.Context, caller *Caller, name string) (*JWTResponse, error) {
	index := slices.IndexFunc(i.cfg.Profiles, func(p signer.Profile) bool { return p.Name == name })
	if index < 0 || !slices.Contains(caller.JWTs, name) {
		return nil, Reject(AccessDenied, "this client may not have this JWT: the operator of Signet can add its name to the client's jwts")
	}
	profile := i.cfg.Profiles[index]
	id := newTokenID()
	record := caller.Record
	record.Grant = "jwt"
	record.JTI = id
	jwt, err := i.cfg.Signer.SignProfile(ctx, profile, i.cfg.Now(), record)
	if err != nil {
		return nil, err
	}
	if !i.cfg.Clients.IsUnchanged(caller.Client) { // as in sign
		i.withheld(caller, signer.Token{Claims: signer.Claims{ID: id, Subject: caller.ID}}, ErrClientChanged)
		return nil, ErrClientChanged
	}
	return &JWTResponse{JWT: jwt, ExpiresIn: int64(profile.TTL / time.Second)}, nil
}
