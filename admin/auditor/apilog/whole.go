package apilog

import (
	"bytes"
	"encoding/base64"
	"time"

	"signet/admin/auditor/logscan"
	"signet/internal/jws"
	"signet/signer"
	"signet/vaultkeys/transit"
)

type header struct {
	Algorithm signer.Algorithm `json:"alg"` // "" = the text is no header
	KID       string           `json:"kid"`
}

// findWhole adds the tokens in compact form (RFC 7515 section 7.1) to found. Their signatures may be cut off or blacked out.
// [jws.Find] also joins the lines of a mail, and takes many times as long.
func (r *reader) findWhole(text []byte) {
	for len(text) > 0 {
		dot := wordLen(text)
		isHeader := dot >= minHeaderLen && dot < len(text) && text[dot] == '.'
		if isHeader {
			// Other characters may stand before the header, as in Bearer%20eyJ. A forger may begin it with a blank.
			from := max(0, bytes.Index(text[:dot], []byte("eyJ"))) // {" in base64
			end := dot + 1 + wordLen(text[dot+1:])
			if token, ok := r.parse(text[from:end], dot-from); ok {
				r.found = append(r.found, token)
				dot = end
			}
		}
		text = text[min(dot+1, len(text)):]
	}
}

// minHeaderLen is the length of {"alg":"ES256"} in base64.
const minHeaderLen = 20

// parse reads the signing input of a token: its header, a dot, and its claims.
func (r *reader) parse(signed []byte, dot int) (token Token, ok bool) {
	head := r.headerOf(signed[:dot])
	var claims struct {
		JTI      logscan.Text `json:"jti"`
		Issuer   logscan.Text `json:"iss"`
		IssuedAt logscan.Text `json:"iat"`
	}
	if head.Algorithm == "" || !decode(signed[dot+1:], &claims) {
		return Token{}, false
	}
	if transit.ParamsOf(head.Algorithm, 0).Prehashed {
		signed = jws.Digest(string(head.Algorithm), signed)
	}
	token = Token{JTI: claims.JTI, KID: []byte(head.KID), Issuer: claims.Issuer, Input: base64.StdEncoding.AppendEncode(nil, signed)}
	if seconds := claims.IssuedAt.Int(); seconds > 0 {
		token.IssuedAt = time.Unix(int64(seconds), 0)
	}
	return token, true
}

// headerOf remembers some headers, because all tokens of a key version have the same.
func (r *reader) headerOf(text []byte) header {
	const maxHeaders = 1000
	head, isKnown := r.headers[string(text)]
	if isKnown {
		return head
	}
	if !decode(text, &head) {
		return header{}
	}
	if len(r.headers) < maxHeaders {
		r.headers[string(text)] = head
	}
	return head
}

func decode(part []byte, into any) (ok bool) {
	text, err := base64.RawURLEncoding.AppendDecode(nil, part)
	return err == nil && logscan.Decode(text, into)
}
