// Package logsafe keeps secrets and control characters out of logs and issuance records.
package logsafe

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	// prefixPattern matches the prefix of a client secret (sgc_) or refresh token (sgr_).
	prefixPattern = `(sg[cr]_)`
	// bodyPattern matches the rest of a complete secret, which is at least 43 characters long.
	// Requiring 40 characters rules out a chance match inside a base64url SHA-256 hash, such as
	// a kid or the prev field of an issuance record.
	bodyPattern  = `[\w-]{40,}`
	maskTemplate = "${1}..."
)

var (
	completeSecret = regexp.MustCompile(prefixPattern + bodyPattern)
	partialSecret  = regexp.MustCompile(`(sgc_|\bsgr_)[\w-]+`) // \b avoids matching names such as msgr_bot
)

// MaskSecrets masks client secrets and refresh tokens in untrusted text, even if they are
// truncated.
func MaskSecrets(text string) string {
	if !strings.Contains(text, "sgc_") && !strings.Contains(text, "sgr_") {
		return text
	}
	return partialSecret.ReplaceAllString(completeSecret.ReplaceAllString(text, maskTemplate), maskTemplate)
}

// JSON sanitizes a line of encoded JSON. It masks complete secrets, and it escapes the DEL,
// C1 and bidirectional control characters, which JSON encoders leave as they are. It never
// modifies its argument, and returns the same slice if nothing needs to change.
//
// The escaping changes the decoded value, not just its encoding. For example, U+202E
// becomes a string that decodes to the six characters \u202e. The result therefore stays
// the same if a log shipper re-encodes it, so the auditor can still recompute the hash of
// a shipped issuance record.
func JSON(line []byte) []byte { return sanitize(line, `\\u%04x`) }

// EscapeJSON escapes the same characters in encoded JSON as [JSON] does, but keeps the decoded
// value, and does not mask secrets.
func EscapeJSON(text []byte) []byte { return escapeControls(text, `\u%04x`) }

// Text sanitizes a plain string. It is equivalent to encoding s as JSON, passing it to the
// [JSON] function and decoding the result.
func Text(s string) string { return string(sanitize([]byte(s), `\u%04x`)) }

func sanitize(text []byte, escapeFormat string) []byte {
	text = escapeControls(text, escapeFormat)
	if bytes.Contains(text, []byte("sgc_")) || bytes.Contains(text, []byte("sgr_")) {
		return completeSecret.ReplaceAll(text, []byte(maskTemplate))
	}
	return text
}

func escapeControls(text []byte, format string) []byte {
	const del = 0x7f
	var escaped []byte
	copied := 0 // text[:copied] has been appended to escaped
	for i := 0; i < len(text); {
		if text[i] < del {
			i++
			continue
		}

		r, size := utf8.DecodeRune(text[i:])
		if unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) {
			escaped = fmt.Appendf(append(escaped, text[copied:i]...), format, r)
			copied = i + size
		}
		i += size
	}

	if escaped == nil {
		return text
	}
	return append(escaped, text[copied:]...)
}
