package jws

import (
	"encoding/base64"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
)

// whitespace matches one whitespace character, including non-breaking and zero-width spaces
// and escape sequences such as \n.
const whitespace = `(?:[\s\x{a0}\x{ad}\x{200b}\x{feff}]|\\[nrt])`

var (
	// lineBreak matches the whitespace and surrounding punctuation at the point where a
	// token was wrapped. Examples of such punctuation are ">" in quoted email, "=" in
	// quoted-printable text, and quotation marks, "+" or a backslash in source code.
	lineBreak = regexp.MustCompile(`[^\w.-]*` + whitespace + `(?:` + whitespace + `|[^\w.-])*`)
	tokenLine = regexp.MustCompile(`^([\w-]*)(` + lineBreak.String() + `)?`)
)

// maxHeaderLen is the maximum length of an encoded header. It limits the time spent on input
// in which many strings start like a token but never complete one.
const maxHeaderLen = 2 << 10

// Find extracts the JWTs from pasted text, such as an email, HTTP header or response body.
// It rejoins tokens that were wrapped across lines and drops duplicates. It does not verify
// the tokens.
func Find(text string) (tokens []string) {
	const jsonPrefix = "eyJ" // {" in base64
	for {
		start := strings.Index(text, jsonPrefix)
		if start < 0 {
			return tokens
		}

		text = text[start:]
		token, length := scanToken(text)
		if token == "" {
			text = text[len(jsonPrefix):]
			continue
		}

		text = text[length:]
		if !slices.Contains(tokens, token) {
			tokens = append(tokens, token)
		}
	}
}

// scanToken returns the JWT at the start of text, if any, and the number of bytes consumed.
func scanToken(text string) (token string, length int) {
	header, rest, hasHeader := strings.Cut(text[:min(len(text), 2*MaxSize)], ".")
	payload, rest, hasPayload := strings.Cut(rest, ".")
	if !hasHeader || !hasPayload || len(header) > maxHeaderLen {
		return "", 0
	}

	length = len(header) + len(payload) + 2
	header = lineBreak.ReplaceAllString(header, "")
	payload = lineBreak.ReplaceAllString(payload, "")

	var members struct {
		Algorithm string `json:"alg"`
	}
	decoded, headerOK := decode([]byte(header))
	claims, payloadOK := decode([]byte(payload))
	if !headerOK || !payloadOK || json.Unmarshal(decoded, &members) != nil || !json.Valid(claims) {
		return "", 0
	}

	signature, signatureLen := scanSignature(rest, members.Algorithm)
	return header + "." + payload + "." + signature, length + signatureLen
}

// scanSignature returns the signature at the start of text. The signature may be wrapped,
// so scanSignature joins lines up to and including the first one that is shorter than the
// previous line. It keeps the added lines only if they give the signature a valid length
// for the algorithm.
func scanSignature(text, algorithm string) (signature string, length int) {
	match := tokenLine.FindStringSubmatch(text)
	signature, length = match[1], len(match[1])
	joined, offset := signature, 0
	for match[2] != "" {
		prevLen := len(match[1])
		offset += len(match[0])
		match = tokenLine.FindStringSubmatch(text[offset:])
		joined += match[1]
		if ValidSignatureLength(joined, algorithm) {
			signature, length = joined, offset+len(match[1])
		}
		if len(match[1]) < prevLen {
			break
		}
	}
	return signature, length
}

// ValidSignatureLength reports whether a base64url signature has a length that the given
// algorithm can produce.
func ValidSignatureLength(signature, algorithm string) bool {
	return slices.ContainsFunc(lookup(algorithm).signatureSizes, func(size int) bool {
		return base64.RawURLEncoding.EncodedLen(size) == len(signature)
	})
}
