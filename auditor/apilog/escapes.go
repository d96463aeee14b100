package apilog

import (
	"bytes"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

const esc = 0x1b

// color matches an ECMA-48 control sequence, such as a terminal color code. It matches both
// the raw form and the escaped form that rsyslog writes.
var color = regexp.MustCompile(`(?:\x1b|#033)\[[0-9;:]*[A-Za-z]`)

func stripColors(text []byte) []byte {
	if bytes.IndexByte(text, esc) < 0 && !bytes.Contains(text, []byte("#033[")) {
		return text
	}
	return color.ReplaceAll(text, nil)
}

// normalize removes terminal color codes from text and decodes the backslash escapes that
// are outside quoted strings and URLs. Quoted strings are decoded later, when they are
// scanned, because an escaped quote must not end the string.
func normalize(text []byte) []byte {
	text = stripColors(text)
	if bytes.IndexByte(text, '\\') < 0 {
		return text
	}
	out := make([]byte, 0, len(text))
	for l := (lexer{text: text}); l.more(); {
		kind, raw := l.next()
		// Leave spaces and equals signs escaped. Otherwise, a caller of the API could forge
		// a log field by putting those characters in an unquoted value.
		if r, _ := decodeEscape(raw); kind == escapeItem && r != ' ' && r != '=' {
			raw = unescape(raw)
		}
		out = append(out, raw...)
	}
	return stripColors(out)
}

// unquote returns the contents of a quoted string with one level of escaping removed.
func unquote(quoted []byte) []byte {
	text := quoted[1 : len(quoted)-1]
	if doubled := []byte{quoted[0], quoted[0]}; bytes.Contains(text, doubled) && !bytes.Contains(text, []byte{'\\', quoted[0]}) {
		return bytes.ReplaceAll(text, doubled, doubled[:1]) // RFC 4180 section 2
	}
	return unescape(text)
}

// unescape decodes backslash escapes. It decodes an escaped newline as a space, so that
// line numbers do not change.
func unescape(text []byte) []byte {
	if bytes.IndexByte(text, '\\') < 0 {
		return text
	}

	out := make([]byte, 0, len(text))
	for len(text) > 0 {
		r, n := decodeEscape(text)
		switch {
		case n == 0:
			out, n = append(out, text[0]), 1
		case r == '\n':
			out = append(out, ' ')
		default:
			out = utf8.AppendRune(out, r)
		}
		text = text[n:]
	}
	return out
}

// decodeEscape decodes the backslash escape at the start of text and returns the rune and
// the length of the escape. It accepts the syntax of JSON, C, Go and nginx. If text does
// not start with an escape, n is zero.
func decodeEscape(text []byte) (r rune, n int) {
	if len(text) < 2 || text[0] != '\\' {
		return 0, 0
	}
	if strings.IndexByte(`"'/`, text[1]) >= 0 {
		return rune(text[1]), 2
	}
	const maxEscapeLen = len(`\U0010ffff`)
	head := string(text[:min(len(text), maxEscapeLen)])
	r, _, tail, err := strconv.UnquoteChar(head, 0)
	if err != nil {
		return 0, 0
	}
	return r, len(head) - len(tail)
}

// percentDecode decodes percent-encoding (RFC 3986 section 2.1). A percent sign that does
// not start a valid escape is left unchanged.
func percentDecode(text []byte) []byte {
	if bytes.IndexByte(text, '%') < 0 {
		return text
	}
	out := make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		c := text[i]
		if c == '%' && i+2 < len(text) {
			if b, err := strconv.ParseUint(string(text[i+1:i+3]), 16, 8); err == nil {
				c, i = byte(b), i+2
			}
		}
		out = append(out, c)
	}
	return out
}
