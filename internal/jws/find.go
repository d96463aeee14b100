package jws

import (
	"encoding/base64"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
)

// blank matches a blank as texts have it: also one that is escaped, one that does not break the line, or one without a width.
const blank = `(?:[\s\x{a0}\x{ad}\x{200b}\x{feff}]|\\[nrt])`

var (
	// lineBreak matches where a line of a token was wrapped: blanks, and whatever stands around them. Mail programs put >
	// before each line of an answer, quoted-printable ends a line with =, and source code has quotes, + or a backslash
	// there.
	lineBreak   = regexp.MustCompile(`[^\w.-]*` + blank + `(?:` + blank + `|[^\w.-])*`)
	lineOfToken = regexp.MustCompile(`^([\w-]*)(` + lineBreak.String() + `)?`)
)

// Without a limit, a text with many beginnings of tokens and no end would take long.
const maxHeader = 2 << 10

// Find returns the JWTs in a text that somebody copied, such as a mail, a header or the answer to a request. Each is
// returned once, without the line breaks within it. Nothing of them is verified.
func Find(text string) (tokens []string) {
	const beginOfJSON = "eyJ" // {" in base64
	for {
		from := strings.Index(text, beginOfJSON)
		if from < 0 {
			return tokens
		}
		text = text[from:]
		token, length := copiedToken(text)
		if token == "" {
			text = text[len(beginOfJSON):]
			continue
		}
		text = text[length:]
		if !slices.Contains(tokens, token) {
			tokens = append(tokens, token)
		}
	}
}

// copiedToken returns the JWT with which a text begins, and how long it is in the text; "" if the text begins with
// none.
func copiedToken(text string) (token string, length int) {
	header, rest, hasHeader := strings.Cut(text[:min(len(text), 2*MaxSize)], ".")
	payload, rest, hasPayload := strings.Cut(rest, ".")
	if !hasHeader || !hasPayload || len(header) > maxHeader {
		return "", 0
	}
	length = len(header) + len(payload) + 2
	header = lineBreak.ReplaceAllString(header, "")
	payload = lineBreak.ReplaceAllString(payload, "")
	var members struct {
		Algorithm string `json:"alg"`
	}
	decoded, isHeader := decode(header)
	claims, isPayload := decode(payload)
	if !isHeader || !isPayload || json.Unmarshal(decoded, &members) != nil || !json.Valid(claims) {
		return "", 0
	}
	signature, signatureLen := copiedSignature(rest, members.Algorithm)
	return header + "." + payload + "." + signature, length + signatureLen
}

// What stands in the next line may be a part of the signature or another word. It is a part if the lines
// before it are full, and the signature gets a length that fits its algorithm.
func copiedSignature(text, algorithm string) (signature string, length int) {
	found := lineOfToken.FindStringSubmatch(text)
	signature, length = found[1], len(found[1])
	whole, at := signature, 0
	for found[2] != "" {
		before := len(found[1])
		at += len(found[0])
		found = lineOfToken.FindStringSubmatch(text[at:])
		whole += found[1]
		if ValidSignatureLength(whole, algorithm) {
			signature, length = whole, at+len(found[1])
		}
		if len(found[1]) < before {
			break
		}
	}
	return signature, length
}

// signatureSizes are the lengths of signatures in bytes (RFC 7518 sections 3.2 to 3.5, RFC 8032 section 5.1.6). Those
// of RSA are as long as the key.
var signatureSizes = map[string][]int{
	"HS256": {32},
	"ES256": {64}, "ES384": {96}, "ES512": {132},
	"EdDSA": {64}, Ed25519: {64},
	"RS256": sizesOfRSA, "RS384": sizesOfRSA, "RS512": sizesOfRSA,
	"PS256": sizesOfRSA, "PS384": sizesOfRSA, "PS512": sizesOfRSA,
}

var sizesOfRSA = []int{256, 384, 512}

// ValidSignatureLength reports whether a signature in base64url has a length that fits its algorithm.
func ValidSignatureLength(signature, algorithm string) bool {
	return slices.ContainsFunc(signatureSizes[algorithm], func(size int) bool {
		return base64.RawURLEncoding.EncodedLen(size) == len(signature)
	})
}
