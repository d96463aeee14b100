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

// Profile describes a JWT by which a client authenticates at another server, such as GitHub,
// and the key that signs it. The operator configures profiles under `jwts`
// (docs/configuration.md#jwts).
type Profile struct {
	// Name is the name by which clients ask for the JWT.
	Name string
	// Key is the name of a transit key that is used for nothing else. Version is the version
	// of it that signs.
	Key     string
	Version int
	// Imported means that an operator imports the key, so `signet vault init` must not make one.
	Imported bool
	// Algorithm is any but HS256. RSABits is the size of an RSA key.
	Algorithm Algorithm
	RSABits   int
	// TTL is the time from the JWT's signing to its exp.
	TTL time.Duration
	// KID is the kid in Header; "" = Header has none.
	KID string
	// Header and Claims are JSON objects with at least one member each. Header lacks alg, and
	// Claims lacks iat, exp and jti: SignProfile adds these.
	Header, Claims string
}

// backdated is how far iat lies before the time of signing. GitHub recommends a minute, because
// its own clock may be behind
// (https://docs.github.com/en/apps/creating-github-apps/authenticating-with-a-github-app/generating-a-json-web-token-jwt-for-a-github-app).
const backdated = time.Minute

// SignProfile returns a JWT of the profile that is issued at now. Its jti is record.JTI. The
// errors are those of [Signer.Sign].
func (s *Signer) SignProfile(ctx context.Context, p Profile, now time.Time, record audit.Record) (string, error) {
	describeProfile(&record, p, now)
	// The JWT's claims are the members of p.Claims, whose closing brace is cut off, and three more.
	payload := fmt.Appendf(nil, `%s,"iat":%d,"exp":%d,"jti":%q}`, p.Claims[:len(p.Claims)-1], record.IssuedAt, record.Expiry, record.JTI)
	// Likewise, the JWT's header is alg and the members of p.Header, whose opening brace is cut off.
	input := func(key Key) []byte {
		return signingInput(key, fmt.Appendf(nil, `{"alg":"%s",%s`, key.Algorithm, p.Header[1:]), payload)
	}

	_, keyErr := s.cfg.ProfileKeys.SigningKey(p.Name)
	if keyErr != nil {
		// An operator may have created the key since Signet last read it from Vault. If the key
		// is still missing, sign returns the error.
		_ = s.cfg.ProfileKeys.Refresh(ctx, p.Name)
	}
	compact, _, err := s.sign(ctx, s.cfg.ProfileKeys, p.Name, &record, input)
	if keyErr == nil && errors.Is(err, ErrUnavailable) && ctx.Err() == nil {
		// The key may have been deleted in Vault. Refresh finds that out and raises the alarm.
		_ = s.cfg.ProfileKeys.Refresh(ctx, p.Name)
	}
	return compact, err
}

// describeProfile writes into the issuance record what the JWT will say.
func describeProfile(record *audit.Record, p Profile, now time.Time) {
	var claims struct {
		Subject  string       `json:"sub"`
		Audience jwt.Audience `json:"aud"`
	}
	_ = json.Unmarshal([]byte(p.Claims), &claims) // a sub or aud of another type is left out
	record.Event = audit.EventToken
	record.Profile = p.Name
	record.Subject = claims.Subject
	record.Audience = claims.Audience
	record.IssuedAt = now.Add(-backdated).Unix()
	record.Expiry = now.Add(p.TTL).Unix()
}
