package apilog

import (
	"bytes"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

const esc = 0x1b

// color matches an ECMA-48 control sequence, either raw or as rsyslog escapes it.
var color = regexp.MustCompile(`(?:\x1b|#033)\[[0-9;:]*[A-Za-z]`)

func stripColors(text []byte) []byte {
	if bytes.IndexByte(text, esc) < 0 && !bytes.Contains(text, []byte("#033[")) {
		return text
	}
	return color.ReplaceAll(text, nil)
}

// normalize removes terminal colors from text and decodes the escapes outside its quoted
// strings and URLs. Quoted strings are decoded later, when they are scanned, because an
// escaped quote must not end the string.
func normalize(text []byte) []byte {
	text = stripColors(text)
	if bytes.IndexByte(text, '\\') < 0 {
		return text
	}
	out := make([]byte, 0, len(text))
	for l := (lexer{text: text}); l.more(); {
		kind, raw := l.next()
		// A caller could forge a field by putting an escaped space or equals sign in an
		// unquoted value.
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

// unescape decodes backslash escapes. Line breaks become spaces, which preserves line
// numbers.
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

// decodeEscape decodes the backslash escape at the start of text, as JSON, C, Go and
// nginx write it. n is zero if there is none.
func decodeEscape(text []byte) (r rune, n int) {
	if len(text) < 2 || text[0] != '\\' {
		return 0, 0
	}
	if strings.IndexByte(`"'/`, text[1]) >= 0 {
		return rune(text[1]), 2
	}
	const longest = len(`\U0010ffff`)
	head := string(text[:min(len(text), longest)])
	r, _, tail, err := strconv.UnquoteChar(head, 0)
	if err != nil {
		return 0, 0
	}
	return r, len(head) - len(tail)
}

// percentDecode decodes percent-encoding (RFC 3986 section 2.1) and leaves any other
// percent sign as it is.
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
