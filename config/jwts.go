package config

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"signet/internal/strictyaml"
	"signet/internal/transitname"
	"signet/signer"
)

// jwts reads the profiles of JWTs for other servers, such as GitHub. A profile has all claims of its JWTs,
// except for exp, iat and jti, which Signet sets. Clients cannot add claims.
func (l *loader) jwts(root *strictyaml.Map) (all []signer.Profile) {
	for _, m := range root.Maps("jwts") {
		profile := l.jwt(m)
		for _, earlier := range all {
			compareProfiles(m, profile, earlier)
		}
		all = append(all, profile)
	}
	return all
}

func (l *loader) jwt(m *strictyaml.Map) signer.Profile {
	m.RejectNull("ttl")
	p := signer.Profile{
		Name:     m.Required("name", "release-bot"),
		Key:      m.Required("key", "github-app"),
		Version:  m.Int("version", strictyaml.IntRange{Default: 1, Min: 1, Max: math.MaxInt32}),
		Imported: m.Bool("imported"),
		TTL:      m.Duration("ttl", strictyaml.DurationRange{Default: DefaultTTL, Min: time.Second, Max: MaxTTLCap}),
	}
	p.Algorithm, p.RSABits = algorithm(m)
	if p.Algorithm.Symmetric() {
		m.Reject("algorithm", "HS256 would need a secret that the other server has too", "use ES256 or RS256, and give the other server the public key")
	}
	if p.Name != "" && !transitname.Key(p.Name) {
		// Clients get a JWT at a URL that ends in the profile's name.
		m.Reject("name", strictyaml.Quote(p.Name)+" cannot end a URL", "use letters, digits, _ and -, at most 128, with - only inside")
	}
	if p.Key != "" {
		checkTransitName(m, "key", p.Key)
	}
	// A profile must not use a key of Signet's own tokens. Otherwise a JWT for another server could pass as
	// a token of Signet.
	isRing := slices.Contains(l.cfg.RingNames(), p.Key)
	if isRing || p.Key == l.cfg.Refresh.MACKey {
		m.Reject("key", strictyaml.Quote(p.Key)+" signs or seals Signet's own tokens", "name a transit key that is for this alone")
	}
	p.KID, p.Header = jwtHeader(m.Map("header"))
	p.Claims = jwtClaims(m, l.cfg.Issuer)
	l.cfg.changedNumbers = append(l.cfg.changedNumbers, m.Map("header").ChangedNumbers()...)
	l.cfg.changedNumbers = append(l.cfg.changedNumbers, m.Map("claims").ChangedNumbers()...)
	const maxSize = 4 << 10 // bytes
	if len(p.Header)+len(p.Claims) > maxSize {
		m.Reject("claims", "are, with the header, larger than 4 KiB", "write only what the other server asks for")
	}
	return p
}

// compareProfiles refuses profile p if it has the same name as the other profile. It also refuses p if both
// use the same key, but with different algorithms, sizes or origins. m is the mapping of p.
func compareProfiles(m *strictyaml.Map, p, other signer.Profile) {
	if other.Name == p.Name && p.Name != "" {
		m.Reject("name", strictyaml.Quote(p.Name)+" is taken by another profile", "give each profile a name of its own")
	}
	sameKind := other.Algorithm == p.Algorithm && other.RSABits == p.RSABits && other.Imported == p.Imported
	if other.Key == p.Key && !sameKind {
		m.Reject("key", "profile "+strictyaml.Quote(other.Name)+" uses this key with another algorithm, size or origin", "write the same in both, or name another key")
	}
}

// jwtHeader reads the members of a JWT's header. It returns them as a JSON object, and the kid also by
// itself. typ is JWT by default. alg is not among the members, because Signet sets it.
func jwtHeader(m *strictyaml.Map) (kid, header string) {
	members := fixedMembers(m, "alg", "b64", "crit")
	maps.DeleteFunc(members, func(_ string, value json.RawMessage) bool { return string(value) == "null" }) // not set
	kid = textMember(m, members, "kid")
	textMember(m, members, "typ") // only checks typ
	if members["typ"] == nil {
		members["typ"] = json.RawMessage(`"JWT"`)
	}
	return kid, object(members)
}

// textMember returns the value of a header's member, which must be a text, as RFC 7515 section 4.1 demands
// for kid and typ. It returns "" if there is no such member, and refuses other values.
func textMember(m *strictyaml.Map, members map[string]json.RawMessage, name string) string {
	value, isGiven := members[name]
	if !isGiven {
		return ""
	}
	var text string
	if err := json.Unmarshal(value, &text); err != nil {
		m.Reject(name, "is not a text", "write it in quotes")
	}
	return text
}

func jwtClaims(m *strictyaml.Map, issuer string) string {
	members := fixedMembers(m.Map("claims"), "exp", "iat", "jti", "nbf")
	isRefused := m.Has("claims") && !m.IsMap("claims") // m.Map has refused claims that are not a mapping
	if len(members) == 0 && !isRefused {
		m.Reject("claims", "there is none", "write what the other server asks for, such as `claims: {iss: Iv23liABC}`")
	}
	var iss string
	_ = json.Unmarshal(members["iss"], &iss) // fails if iss is a number, which GitHub accepts; iss is then ""
	isOwnIssuer := strings.TrimRight(iss, "/") == strings.TrimRight(issuer, "/")
	if iss != "" && isOwnIssuer {
		m.Map("claims").Reject("iss", "is this service's own issuer, whose tokens only the rings sign", "write the name that the other server knows the client by")
	}
	return object(members)
}

// fixedMembers returns the entries of a mapping as members of a JSON object. It refuses entries with a
// reserved name, in lower or upper case: Signet sets these members itself, or never.
func fixedMembers(m *strictyaml.Map, reserved ...string) map[string]json.RawMessage {
	members := map[string]json.RawMessage{}
	_ = json.Unmarshal([]byte(m.JSON()), &members) // cannot fail: m.JSON returns an object
	for name := range members {
		if i := slices.IndexFunc(reserved, func(r string) bool { return strings.EqualFold(r, name) }); i >= 0 {
			m.Reject(name, fmt.Sprintf("%s cannot be chosen", reserved[i]), "remove it: Signet sets alg, exp, iat and jti itself, and no nbf, b64 or crit")
		}
	}
	return members
}

func object(members map[string]json.RawMessage) string {
	text, _ := json.Marshal(members) // cannot fail: the values are JSON
	return string(text)
}
