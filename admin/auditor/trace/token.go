package trace

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"signet/internal/jws"
	"signet/signer"
	"signet/vaultkeys/transit"
)

// Subject is the token or the jti to look for.
type Subject struct {
	Token bool      `json:"token"` // false = only a jti was given
	JTI   string    `json:"jti,omitempty"`
	SID   string    `json:"sid,omitempty"`
	KID   string    `json:"kid,omitempty"`
	Alg   string    `json:"alg,omitempty"`
	Iat   time.Time `json:"iat,omitzero"`
	Exp   time.Time `json:"exp,omitzero"`

	// Empty for a jti.
	compact string
	input   string // what Signet sent to Vault to have the token signed, in base64
	// text is the signing input in base64, if Signet sends only its digest. Others can have the text signed: without the
	// parameter "prehashed", Vault makes the digest itself
	// (https://developer.hashicorp.com/vault/api-docs/secret/transit#sign-data).
	text   string
	claims claims
}

type claims struct {
	JTI    string  `json:"jti"`
	SID    string  `json:"sid"`
	Sub    string  `json:"sub"`
	Client string  `json:"client_id"`
	Aud    any     `json:"aud"` // a text or a list (RFC 7519 section 4.1.3)
	Scope  string  `json:"scope"`
	IAT    float64 `json:"iat"`
	EXP    float64 `json:"exp"`
}

// Find finds the tokens in a text that somebody copied, such as a mail, a header or the answer to a request. A text
// without a token may be a jti. The errors never repeat the text, which may be a secret.
func Find(text string) (all []*Subject, err error) {
	for _, token := range jws.Find(text) {
		s, parseErr := Parse(token)
		if parseErr != nil {
			err = parseErr // it matters only if the text has no other token
			continue
		}
		all = append(all, s)
	}
	if len(all) > 0 {
		return all, nil
	}
	if err != nil {
		return nil, err
	}
	s, err := Parse(copiedJTI(text))
	if err != nil {
		return nil, err
	}
	return []*Subject{s}, nil
}

// copiedJTI returns the jti in a text such as `"jti": "..."`; all of the text if it has no jti of Signet, or several.
func copiedJTI(text string) string {
	isOther := func(c rune) bool {
		return c > unicode.MaxASCII || !unicode.IsLetter(c) && !unicode.IsDigit(c) && c != '-' && c != '_'
	}
	words := slices.DeleteFunc(strings.FieldsFunc(text, isOther), func(word string) bool { return len(word) != jtiLen })
	if len(words) == 1 {
		return words[0]
	}
	return strings.Trim(text, " \t\r\n\"'`,;")
}

const (
	// jtiLen is the length of the jti that Signet gives its tokens.
	jtiLen = 22
	// maxJTI only keeps out texts that are surely no jti.
	maxJTI = 256
)

// Parse reads a compact JWS (RFC 7515 section 3.1) or a jti. Its errors never repeat the text,
// which may be a secret.
func Parse(text string) (*Subject, error) {
	text = strings.TrimSpace(text)
	const beginOfJSON = "eyJ" // {" in base64
	// Signet's own jti may begin like a refresh token or a client secret by chance, but is shorter.
	hasSecretPrefix := strings.HasPrefix(text, "sgr_") || strings.HasPrefix(text, "sgc_")
	switch {
	case text == "":
		return nil, errors.New("neither a token nor a jti is given")
	case strings.Count(text, ".") == 2 || strings.HasPrefix(text, beginOfJSON):
		return parseToken(text)
	case hasSecretPrefix && len(text) > jtiLen:
		return nil, errors.New("this is a refresh token or a client secret, of which no log has a word: give an access token or its jti")
	case len(text) > maxJTI || strings.ContainsAny(text, " \t\r\n"):
		return nil, fmt.Errorf("a text of %d bytes is neither a token nor a jti", len(text))
	}
	return &Subject{JTI: text}, nil
}

func parseToken(text string) (*Subject, error) {
	var header struct {
		Alg signer.Algorithm `json:"alg"`
		KID string           `json:"kid"`
	}
	var c claims
	parts := strings.Split(text, ".")
	if len(parts) != 3 || decode(parts[0], &header) != nil || decode(parts[1], &c) != nil {
		return nil, errors.New("this looks like a token and is none: three parts in base64url with a dot between them are needed, header and payload of JSON; was it cut off?")
	}
	params := transit.ParamsOf(header.Alg, 0)
	if params.KeyType == "" {
		return nil, fmt.Errorf("the token's alg %.20q is none that Signet signs with", string(header.Alg))
	}
	s := &Subject{
		Token: true, JTI: c.JTI, SID: c.SID, KID: header.KID, Alg: string(header.Alg), Iat: seconds(c.IAT), Exp: seconds(c.EXP),
		compact: text, claims: c,
	}
	// Signet sends the digest of the signing input (RFC 7515 section 5.1) to Vault. For algorithms
	// with which Vault makes the digest, it sends the signing input itself.
	signed := []byte(parts[0] + "." + parts[1])
	s.input = base64.StdEncoding.EncodeToString(signed)
	if params.Prehashed {
		s.text = s.input
		s.input = base64.StdEncoding.EncodeToString(header.Alg.Digest(signed))
	}
	return s, nil
}

func decode(part string, into any) error {
	raw, err := base64.RawURLEncoding.DecodeString(part)
	if err != nil {
		return err
	}
	return json.Unmarshal(raw, into)
}

// seconds returns the time of a claim; zero if the claim is missing or no time.
func seconds(claim float64) time.Time {
	if claim <= 0 || claim > 1e11 { // 1e11 seconds is after the year 5000
		return time.Time{}
	}
	return time.Unix(int64(claim), 0).UTC()
}
