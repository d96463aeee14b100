package main

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/url"
	"time"
)

const (
	providerIssuer   = "https://idp.example.com"
	providerAudience = "0oa1b2c3d4e5f6g7h8i9"
)

// A provider signs ID tokens as an OpenID Connect provider does, with RS256.
type provider struct{ key *rsa.PrivateKey }

func newProvider() (*provider, error) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, fmt.Errorf("generating the identity provider's key: %w", err)
	}
	return &provider{key: key}, nil
}

// jwks returns the public key in the syntax of a clients file.
func (p *provider) jwks() string {
	return fmt.Sprintf(`{keys: [{kty: RSA, kid: idp, alg: RS256, e: AQAB, "n": %q}]}`, base64.RawURLEncoding.EncodeToString(p.key.N.Bytes()))
}

var idTokenHeader = base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"RS256","kid":"idp","typ":"JWT"}`))

// newIDToken returns the ID token of a new user.
func (p *provider) newIDToken() (string, error) {
	now, user := time.Now().Unix(), rand.Text()
	claims := encodeJSON(map[string]any{
		"iss":                providerIssuer,
		"aud":                providerAudience,
		"sub":                user,
		"iat":                now,
		"exp":                now + 3600,
		"auth_time":          now,
		"jti":                rand.Text(),
		"sid":                rand.Text(),
		"nonce":              rand.Text(),
		"at_hash":            rand.Text(),
		"amr":                []string{"pwd", "mfa"},
		"name":               "Alice Example",
		"email":              user + "@example.com",
		"email_verified":     true,
		"preferred_username": user + "@example.com",
	})

	input := idTokenHeader + "." + base64.RawURLEncoding.EncodeToString([]byte(claims))
	digest := sha256.Sum256([]byte(input))
	signature, err := rsa.SignPKCS1v15(nil, p.key, crypto.SHA256, digest[:])
	if err != nil {
		return "", fmt.Errorf("signing an ID token: %w", err)
	}
	return input + "." + base64.RawURLEncoding.EncodeToString(signature), nil
}

// exchangeSeries returns a series that exchanges ID tokens for the requested type of token. No ID
// token is sent twice, because a login uses it up, and an exchange could profit from a cache.
func (p *provider) exchangeSeries(s *stack, r *replica, requestedType, marker string) series {
	const urn = "urn:ietf:params:oauth:"
	exchanges := &supply{size: initialSupply, newRequest: func() ([]byte, error) {
		token, err := p.newIDToken()
		if err != nil {
			return nil, err
		}
		return s.signetRequest("/oauth2/token", url.Values{
			"grant_type":           {urn + "grant-type:token-exchange"},
			"subject_token":        {token},
			"subject_token_type":   {urn + "token-type:id_token"},
			"requested_token_type": {urn + "token-type:" + requestedType},
		}), nil
	}}

	ser := r.series(marker, exchanges.next)
	ser.supply = exchanges
	return ser
}
