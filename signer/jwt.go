package signer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"

	"signet/audit"
)

// A Profile describes a JWT with which a client authenticates to a third-party service,
// such as GitHub. It also names the signing key. See docs/reference/signet-yaml.md#jwts.
type Profile struct {
	// Name identifies the profile in client requests.
	Name string
	// Key is the name of the profile's dedicated transit key. Version is the key version to
	// sign with.
	Key     string
	Version int
	// Imported is true if an operator imports the key, in which case `signet vault init`
	// must not create it.
	Imported bool
	// Algorithm must not be HS256. RSABits applies only to RSA keys.
	Algorithm Algorithm
	RSABits   int
	// TTL is the lifetime of the JWT, measured from the time of signing.
	TTL time.Duration
	// KID is the value of the kid parameter in Header, if present.
	KID string
	// Header and Claims are non-empty JSON objects. SignProfile adds alg to the header. It
	// also adds iat, exp and jti to the claims.
	Header, Claims string
}

// iatBackdate is how far iat is backdated. GitHub recommends one minute to allow for clock skew
// (https://docs.github.com/en/apps/creating-github-apps/authenticating-with-a-github-app/generating-a-json-web-token-jwt-for-a-github-app).
const iatBackdate = time.Minute

// SignProfile returns a JWT for the profile p, issued at the given time. It uses record.JTI
// as the jti claim. It returns the same errors as [Signer.Sign].
func (s *Signer) SignProfile(ctx context.Context, p Profile, now time.Time, record audit.Record) (string, error) {
	fillProfileRecord(&record, p, now)
	// Insert iat, exp and jti before the closing brace of p.Claims.
	payload := fmt.Appendf(nil, `%s,"iat":%d,"exp":%d,"jti":%q}`, p.Claims[:len(p.Claims)-1], record.IssuedAt, record.Expiry, record.JTI)
	// Insert alg after the opening brace of p.Header.
	input := func(key Key) []byte {
		return signingInput(fmt.Appendf(nil, `{"alg":"%s",%s`, key.Algorithm, p.Header[1:]), payload)
	}

	_, keyErr := s.cfg.ProfileKeys.SigningKey(p.Name)
	if keyErr != nil {
		// The key may have been created since the last attempt to read it. If it is still
		// missing, s.sign reports the error.
		_ = s.cfg.ProfileKeys.Refresh(ctx, p.Name)
	}
	compact, _, err := s.sign(ctx, s.cfg.ProfileKeys, p.Name, &record, input)
	if keyErr == nil && errors.Is(err, ErrUnavailable) && ctx.Err() == nil {
		// If the key was deleted from Vault, Refresh detects that and raises an alarm.
		_ = s.cfg.ProfileKeys.Refresh(ctx, p.Name)
	}
	return compact, err
}

// fillProfileRecord copies the JWT's claims into record.
func fillProfileRecord(record *audit.Record, p Profile, now time.Time) {
	var claims struct {
		Subject  string       `json:"sub"`
		Audience jwt.Audience `json:"aud"`
	}
	_ = json.Unmarshal([]byte(p.Claims), &claims) // a sub or aud of the wrong type is omitted
	record.Event = audit.EventToken
	record.Profile = p.Name
	record.Subject = claims.Subject
	record.Audience = claims.Audience
	record.IssuedAt = now.Add(-iatBackdate).Unix()
	record.Expiry = now.Add(p.TTL).Unix()
}
