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
	"signet/vaultkeys/transitparams"
)

// A Subject is the token or jti to trace.
type Subject struct {
	IsToken bool      `json:"token"` // false if only a jti was given
	JTI     string    `json:"jti,omitempty"`
	SID     string    `json:"sid,omitempty"`
	KID     string    `json:"kid,omitempty"`
	Alg     string    `json:"alg,omitempty"`
	Iat     time.Time `json:"iat,omitzero"`
	Exp     time.Time `json:"exp,omitzero"`

	// The remaining fields are empty if only a jti was given.
	compact string
	input   string // the base64-encoded input that Signet sends to Vault
	// rawInput is the base64-encoded JWS signing input. It is set only if Signet sends
	// Vault a digest instead, which depends on the algorithm. Another caller could produce
	// the same token by sending the raw input, because Vault computes the digest itself
	// unless "prehashed" is set
	// (https://developer.hashicorp.com/vault/api-docs/secret/transit#sign-data).
	rawInput string
	claims   claims
}

type claims struct {
	JTI    string  `json:"jti"`
	SID    string  `json:"sid"`
	Iss    any     `json:"iss"` // of any type, so that a forgery can still be traced
	Sub    string  `json:"sub"`
	Client string  `json:"client_id"`
	Aud    any     `json:"aud"` // string or array (RFC 7519 section 4.1.3)
	Scope  string  `json:"scope"`
	IAT    float64 `json:"iat"`
	EXP    float64 `json:"exp"`
}

// Find extracts the tokens from pasted text, such as an email, a header or an HTTP
// response. If the text does not contain a token, Find treats it as a jti. Errors never
// include the text, because it may be secret.
func Find(text string) (all []*Subject, err error) {
	for _, token := range jws.Find(text) {
		s, parseErr := Parse(token)
		if parseErr != nil {
			err = parseErr // reported only if none of the tokens can be parsed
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

	s, err := Parse(extractJTI(text))
	if err != nil {
		return nil, err
	}
	return []*Subject{s}, nil
}

// extractJTI returns the jti from text such as `"jti": "..."`. It looks for a word that has
// the form of a Signet jti. If there is no such word, or more than one, it returns the
// whole text with surrounding whitespace and punctuation removed.
func extractJTI(text string) string {
	isSeparator := func(c rune) bool {
		return c > unicode.MaxASCII || (!unicode.IsLetter(c) && !unicode.IsDigit(c) && c != '-' && c != '_')
	}
	words := slices.DeleteFunc(strings.FieldsFunc(text, isSeparator), func(word string) bool { return len(word) != jtiLen })
	if len(words) == 1 {
		return words[0]
	}
	return strings.Trim(text, " \t\r\n\"'`,;")
}

const (
	// jtiLen is the length of Signet's jti values.
	jtiLen = 22
	// maxJTILen is a generous limit, meant to reject only strings that are clearly not a
	// jti.
	maxJTILen = 256
)

// Parse parses text as a compact JWS (RFC 7515 section 3.1) or a jti. Errors never include
// the text, because it may be secret.
func Parse(text string) (*Subject, error) {
	text = strings.TrimSpace(text)
	const jsonPrefix = "eyJ" // {" in base64
	// A jti can happen to start with the prefix of a refresh token or client secret. The
	// length tells them apart, because both kinds of secret are longer than a jti.
	hasSecretPrefix := strings.HasPrefix(text, "sgr_") || strings.HasPrefix(text, "sgc_")
	switch {
	case text == "":
		return nil, errors.New("input is empty; provide a token or a jti")
	case strings.Count(text, ".") == 2 || strings.HasPrefix(text, jsonPrefix):
		return parseToken(text)
	case hasSecretPrefix && len(text) > jtiLen:
		return nil, errors.New("the input is a refresh token or a client secret, which cannot be traced because it is never logged; provide an access token or its jti")
	case len(text) > maxJTILen || strings.ContainsAny(text, " \t\r\n"):
		return nil, fmt.Errorf("the %d-byte input is neither a token nor a jti", len(text))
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
		return nil, errors.New("malformed token: expected three dot-separated base64url parts with a JSON header and payload; check whether the token was truncated")
	}

	params := transitparams.Of(header.Alg, 0)
	if params.KeyType == "" {
		return nil, fmt.Errorf("unsupported alg %.20q: Signet does not sign with this algorithm", string(header.Alg))
	}

	s := &Subject{
		IsToken: true,
		JTI:     c.JTI,
		SID:     c.SID,
		KID:     header.KID,
		Alg:     string(header.Alg),
		Iat:     parseNumericDate(c.IAT),
		Exp:     parseNumericDate(c.EXP),
		compact: text,
		claims:  c,
	}

	// Signet normally sends the digest of the signing input (RFC 7515 section 5.1) to
	// Vault. If Vault does the hashing for this algorithm, Signet sends the signing input
	// itself.
	signingInput := []byte(parts[0] + "." + parts[1])
	s.input = base64.StdEncoding.EncodeToString(signingInput)
	if params.Prehashed {
		s.rawInput = s.input
		s.input = base64.StdEncoding.EncodeToString(header.Alg.Digest(signingInput))
	}
	return s, nil
}

func decode(part string, dst any) error {
	raw, err := base64.RawURLEncoding.DecodeString(part)
	if err != nil {
		return err
	}
	return json.Unmarshal(raw, dst)
}

// parseNumericDate converts a NumericDate claim to a time. It returns the zero time if the
// claim is missing or out of range.
func parseNumericDate(claim float64) time.Time {
	if claim <= 0 || claim > 1e11 { // 1e11 seconds is after the year 5000
		return time.Time{}
	}
	return time.Unix(int64(claim), 0).UTC()
}
