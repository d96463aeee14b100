package config

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"

	"signet/internal/strictyaml"
	"signet/internal/transitname"
	"signet/signer"
)

// jwts reads the JWT profiles for third-party services such as GitHub. A profile defines
// every claim except exp, iat and jti, which Signet sets. Clients cannot add claims.
func (l *loader) jwts(root *strictyaml.Map) (profiles []signer.Profile) {
	for _, m := range root.Maps("jwts") {
		profile := l.jwt(m)
		for _, earlier := range profiles {
			checkProfileConflict(m, profile, earlier)
		}
		profiles = append(profiles, profile)
	}
	return profiles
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
		m.Reject("algorithm", "HS256 would require sharing a secret with the third party", "use ES256 or RS256, and give the third party the public key")
	}
	if p.Algorithm.PostQuantum() {
		m.Reject("algorithm", "ML-DSA is supported only for key rings", "use ES256 or RS256")
	}

	if p.Name != "" && !transitname.ValidKey(p.Name) {
		// The name is the last segment of the profile's URL.
		m.Reject("name", strictyaml.Quote(p.Name)+" is not a valid URL path segment", "use up to 128 letters, digits, _ and -, with no leading or trailing -")
	}
	if p.Key != "" {
		checkTransitName(m, "key", p.Key)
	}
	// A JWT signed with one of Signet's own keys could be mistaken for a Signet token.
	isRing := slices.Contains(l.cfg.RingNames(), p.Key)
	if isRing || p.Key == l.cfg.Refresh.MACKey {
		m.Reject("key", strictyaml.Quote(p.Key)+" signs or authenticates Signet's own tokens", "use a dedicated transit key")
	}

	p.KID, p.Header = jwtHeader(m.Map("header"))
	p.Claims = jwtClaims(m, l.cfg.Issuer)
	const maxSize = 4 << 10 // bytes
	if len(p.Header)+len(p.Claims) > maxSize {
		m.Reject("claims", "the claims and the header together exceed 4 KiB", "include only what the third party requires")
	}
	return p
}

// checkProfileConflict rejects p, which was read from m, if the other profile has the same
// name or uses the same transit key with different settings.
func checkProfileConflict(m *strictyaml.Map, p, other signer.Profile) {
	if other.Name == p.Name && p.Name != "" {
		m.Reject("name", strictyaml.Quote(p.Name)+" is already used by another profile", "give each profile a unique name")
	}
	sameKeySettings := other.Algorithm == p.Algorithm && other.RSABits == p.RSABits && other.Imported == p.Imported
	if other.Key == p.Key && !sameKeySettings {
		m.Reject("key", "profile "+strictyaml.Quote(other.Name)+" uses this key with a different algorithm, rsa_bits or imported setting", "use the same settings in both profiles, or a different key")
	}
}

// jwtHeader returns a profile's kid and its JSON-encoded header. The typ member defaults to
// JWT. The header does not include alg, which Signet sets.
func jwtHeader(m *strictyaml.Map) (kid, header string) {
	members := fixedMembers(m, "alg", "b64", "crit")
	maps.DeleteFunc(members, func(_ string, value json.RawMessage) bool { return string(value) == "null" }) // null means unset
	kid = stringMember(m, members, "kid")
	stringMember(m, members, "typ") // called only to validate typ
	if members["typ"] == nil {
		members["typ"] = json.RawMessage(`"JWT"`)
	}
	return kid, marshalObject(members)
}

// stringMember returns the value of a header member, or "" if the member is absent. It
// rejects values that are not strings, because RFC 7515 section 4.1 requires kid and typ to
// be strings.
func stringMember(m *strictyaml.Map, members map[string]json.RawMessage, name string) string {
	value, present := members[name]
	if !present {
		return ""
	}
	var text string
	if err := json.Unmarshal(value, &text); err != nil {
		m.Reject(name, "is not a string", "put it in quotes")
	}
	return text
}

func jwtClaims(m *strictyaml.Map, issuer string) string {
	members := fixedMembers(m.Map("claims"), "exp", "iat", "jti", "nbf")
	rejected := m.Has("claims") && !m.IsMap("claims") // already reported by m.Map
	if len(members) == 0 && !rejected {
		m.Reject("claims", "at least one claim is required", "set the claims that the third party requires, such as `claims: {iss: Iv23liABC}`")
	}
	var iss string
	_ = json.Unmarshal(members["iss"], &iss) // iss stays empty if the claim is a number, which GitHub accepts
	ownIssuer := strings.TrimRight(iss, "/") == strings.TrimRight(issuer, "/")
	if iss != "" && ownIssuer {
		m.Map("claims").Reject("iss", "is Signet's own issuer, which is reserved for tokens signed by the key rings", "use the identifier that the third party assigned to the client")
	}

	for _, claim := range []string{"aud", "scope"} {
		var names jwt.Audience                     // a string, or a list of strings
		_ = json.Unmarshal(members[claim], &names) // the third party may accept other types
		for _, name := range names {
			if problem, remedy := strictyaml.CheckName(name); problem != "" {
				m.Map("claims").Reject(claim, problem, remedy)
			}
		}
	}
	return marshalObject(members)
}

// fixedMembers returns the entries of m as JSON members. It rejects any name that matches a
// reserved name, ignoring case, because Signet either sets or forbids those members.
func fixedMembers(m *strictyaml.Map, reserved ...string) map[string]json.RawMessage {
	members := map[string]json.RawMessage{}
	_ = json.Unmarshal([]byte(m.JSON()), &members) // cannot fail: m.JSON returns an object
	for name := range members {
		if i := slices.IndexFunc(reserved, func(r string) bool { return strings.EqualFold(r, name) }); i >= 0 {
			m.Reject(name, fmt.Sprintf("%s is reserved", reserved[i]), "remove it: Signet sets alg, exp, iat and jti, and does not allow nbf, b64 or crit")
		}
	}
	return members
}

func marshalObject(members map[string]json.RawMessage) string {
	text, _ := json.Marshal(members) // cannot fail: the values are JSON
	return string(text)
}
