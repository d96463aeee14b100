package assertion

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"signet/internal/cause"
	"signet/internal/jws"
	"signet/internal/strictjson"
)

// parseExternal parses a token from an external issuer and normalizes its claims, because
// half of the major identity providers deviate from the RFCs in at least one claim.
func parseExternal(rawToken string) (*jws.Token, error) {
	token, err := jws.Parse(rawToken)
	if err != nil {
		return nil, reject(cause.Malformed, "%s", jws.Explain(err, "not a JWT: if the issuer uses opaque access tokens, as Google does, send the ID token instead"))
	}
	if !jws.Accepts(token.Algorithm) {
		return nil, reject(cause.Malformed, "alg must be one of %s", strings.Join(jws.Algorithms, ", "))
	}
	token.Claims = normalizeClaims(token.Claims)
	return token, nil
}

// normalizeClaims converts claims to their standard types and drops malformed optional ones.
func normalizeClaims(claims []strictjson.Member) (normalized []strictjson.Member) {
	for _, m := range strictjson.WithoutNulls(claims) { // issuers written in typed languages emit null for unset fields
		usable := true
		switch m.Name {
		case "exp", "iat":
			m.Value = toDate(m)
		case "nbf", "auth_time":
			m.Value = toDate(m)
			_, usable = jws.NumericDate(m)
		case "sub", "sid", "jti":
			usable = m.Decode(new(string))
		case "groups":
			m.Value = toList(m)
		}
		if usable {
			normalized = append(normalized, m)
		}
	}
	return normalized
}

// toDate converts a date string to a NumericDate. Some issuers send the number of seconds
// as a string, and ADFS sends auth_time in RFC 3339 format.
func toDate(m strictjson.Member) json.RawMessage {
	text := ""
	if !m.Decode(&text) {
		return m.Value
	}
	if date, err := time.Parse(time.RFC3339, text); err == nil {
		return strconv.AppendInt(nil, date.Unix(), 10)
	}
	if !json.Valid([]byte(text)) {
		return m.Value
	}
	return json.RawMessage(text)
}

// toList wraps a single group in an array. ADFS, JumpCloud, PingFederate and IdentityServer
// send a single group as a string.
func toList(m strictjson.Member) json.RawMessage {
	if !m.Decode(new(string)) {
		return m.Value
	}
	return slices.Concat([]byte{'['}, m.Value, []byte{']'})
}
