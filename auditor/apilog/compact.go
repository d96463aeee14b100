package apilog

import (
	"bytes"
	"encoding/base64"
	"time"

	"signet/auditor/logscan"
	"signet/internal/jws"
	"signet/signer"
	"signet/vaultkeys/transitparams"
)

type header struct {
	Algorithm signer.Algorithm `json:"alg"` // empty unless the text is a JWS header
	KID       string           `json:"kid"`
}

// findTokens searches word for tokens in JWS compact serialization (RFC 7515 section 7.1)
// and adds them to s.fields. A token's signature may be truncated or redacted. findTokens
// does not use [jws.Find], which can also rejoin wrapped lines but is many times slower.
func (s *scanner) findTokens(word []byte, node int) {
	for len(word) > minHeaderLen {
		dot := spanLen(word, &base64URLChars)
		if dot >= minHeaderLen && dot < len(word) && word[dot] == '.' {
			// Skip any prefix before "eyJ", as in "token_eyJ...". Do not require "eyJ",
			// however, because a forger could start the header's JSON with a space.
			from := max(0, bytes.Index(word[:dot], []byte("eyJ"))) // the base64 encoding of `{"` followed by a letter
			end := dot + 1 + spanLen(word[dot+1:], &base64URLChars)
			if token, ok := s.parse(word[from:end], dot-from); ok {
				rest := bytes.TrimPrefix(word[end:], []byte("."))
				token.signature = rest[:spanLen(rest, &base64URLChars)]
				s.fields = append(s.fields, field{name: name{kind: compactToken}, token: &token, node: node})
				dot = end
			}
		}
		word = word[min(dot+1, len(word)):]
	}
}

// minHeaderLen is the length of {"alg":"ES256"} in base64.
const minHeaderLen = 20

// parse decodes a JWS signing input. The dot argument is the offset of the "." that
// follows the header.
func (s *scanner) parse(signingInput []byte, dot int) (token Token, ok bool) {
	head := s.decodeHeader(signingInput[:dot])
	var claims struct {
		JTI      logscan.Text `json:"jti"`
		Issuer   logscan.Text `json:"iss"`
		IssuedAt logscan.Text `json:"iat"`
	}
	if head.Algorithm == "" || !decode(signingInput[dot+1:], &claims) {
		return Token{}, false
	}

	if transitparams.Of(head.Algorithm, 0).Prehashed {
		signingInput = jws.Digest(string(head.Algorithm), signingInput)
	}
	token = Token{JTI: claims.JTI, KID: []byte(head.KID), Issuer: claims.Issuer, Input: base64.StdEncoding.AppendEncode(nil, signingInput)}
	if seconds := claims.IssuedAt.Int(); seconds > 0 {
		token.IssuedAt = time.Unix(int64(seconds), 0)
	}
	return token, true
}

// decodeHeader decodes a base64url-encoded JWS header. It caches its results, because all
// tokens signed with the same key version have the same header.
func (s *scanner) decodeHeader(text []byte) header {
	const maxHeaders = 1000
	head, cached := s.headers[string(text)]
	if cached {
		return head
	}
	if !decode(text, &head) {
		return header{}
	}
	if len(s.headers) < maxHeaders {
		s.headers[string(text)] = head
	}
	return head
}

func decode(part []byte, dst any) (ok bool) {
	text, err := base64.RawURLEncoding.AppendDecode(nil, part)
	return err == nil && logscan.Decode(text, dst)
}
