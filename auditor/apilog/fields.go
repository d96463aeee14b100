package apilog

import (
	"bytes"
	"slices"
	"strings"
)

type fieldKind int

const (
	otherField fieldKind = iota
	jtiField
	kidField
	issField
	callerField // controlled by the API's caller
	ownKID      // one of Signet's key IDs, regardless of the field name
	compactToken
)

// A name is a field or column name that has been classified by kind.
type name struct {
	kind fieldKind
	// prefix is the text that precedes jti, kid or iss in a name such as jwt_jti or
	// X-Jwt-Kid.
	prefix []byte
}

// qualified reports whether the name has a prefix that could refer to a different token, as
// dpop_jti does. A dotted path such as claims.jti is not considered qualified.
func (n name) qualified() bool { return len(n.prefix) > 0 && base64URLChars[n.prefix[len(n.prefix)-1]] }

var lastWords = []struct {
	word string
	kind fieldKind
}{
	{"jti", jtiField},
	{"kid", kidField},
	{"iss", issField},
	{"url", callerField},
	{"uri", callerField},
	{"path", callerField},
	{"query", callerField},
	{"ua", callerField},
}

const maxNameLen = 100

// classify determines the kind of a field from its name. It matches the last word of the
// name against lastWords, and also recognizes the various spellings of User-Agent and
// Referer.
func classify(text []byte) name {
	if len(text) > maxNameLen {
		return name{}
	}

	for _, last := range lastWords {
		at := len(text) - len(last.word)
		if at >= 0 && strings.EqualFold(string(text[at:]), last.word) && startsWord(text, at) {
			return name{kind: last.kind, prefix: text[:at]}
		}
	}

	letters := make([]byte, 0, maxNameLen)
	for _, c := range text {
		if isLetter(c) {
			letters = append(letters, c|0x20) // lowercase
		}
	}
	for _, header := range []string{"useragent", "referer", "referrer"} {
		if bytes.Contains(letters, []byte(header)) {
			return name{kind: callerField}
		}
	}
	return name{}
}

// startsWord reports whether a word starts at the given offset in a field name. This check
// keeps classify from matching the tail of a random value or of a longer word, such as the
// "kID" in TrackID.
func startsWord(text []byte, offset int) bool {
	if offset == 0 || !isAlphanumeric(text[offset-1]) {
		return true
	}
	return text[offset] < 'a' && text[offset+1] >= 'a' // camel case
}

// maxLookahead limits how far past a name the scanner looks for the separator and the
// value. The limit keeps the scan linear in the size of the input.
const maxLookahead = 512

// separatorLen returns the length of the name-value separator at the start of text, or zero
// if there is none. The length includes any padding before the value.
func separatorLen(text []byte) int {
	text = text[:min(len(text), maxLookahead)]
	if len(text) == 0 || !oneOf(text[0], `:=,-]\ `+quotes) {
		return 0
	}

	rest := bytes.TrimLeft(text, `]\ `+quotes)
	if len(rest) == len(text) && rest[0] == '=' && !bytes.HasPrefix(rest, []byte("=>")) {
		return 1 // in "jti= status=401" the value is empty
	}
	if after, ok := bytes.CutPrefix(rest, []byte(",")); ok { // {"key":"jti","value":...}
		if rest, ok = bytes.CutPrefix(bytes.TrimLeft(after, spaces), []byte(`"value"`)); !ok {
			return 0
		}
	}

	for _, separator := range []string{":", "=>", "=", "->"} {
		if after, ok := bytes.CutPrefix(rest, []byte(separator)); ok {
			return len(text) - len(bytes.TrimLeft(after, " "))
		}
	}
	return 0
}

// wrapperLen returns the length of the wrapper type's name at the start of text, such as
// Some in Some("x") or Optional in Optional[x]. It returns zero unless the name is followed
// by an opening bracket or is the b prefix of a Python bytes literal.
func wrapperLen(text []byte) int {
	for n, c := range text[:min(len(text), jtiLen)] {
		if oneOf(c, openers) || (n == 1 && text[0] == 'b' && c == '\'') { // b'x' is a Python bytes literal
			return n
		}
		if !isLetter(c) && c != '.' {
			break
		}
	}
	return 0
}

// valueAt returns the value at the start of text, with any quotes and wrappers such as
// Some(...) removed.
func valueAt(text []byte) []byte {
	text = text[:min(len(text), maxLookahead)]
	wrapped, strayQuote := false, false
	for len(text) > 0 {
		text = text[wrapperLen(text):]
		var value []byte
		switch c := text[0]; {
		case oneOf(c, quotes) && !strayQuote:
			n, ok := stringLen(text)
			if strayQuote = !ok; strayQuote {
				continue
			}
			value, text = unquote(text[:n]), text[n:]
		case oneOf(c, openers+"<"):
			wrapped, text = true, text[1:]
			continue
		case oneOf(c, quotes+`\`), wrapped && oneOf(c, spaces):
			text = text[1:]
			continue
		default:
			n := bytes.IndexAny(text, spaces+quotes+closers+`\,;&|>`)
			if n < 0 {
				n = len(text)
			}
			if keyLen := spanLen(text, &base64URLChars); wrapped && keyLen > 0 && keyLen < n && (text[keyLen] == '=' || (keyLen == n-1 && text[keyLen] == ':')) {
				n = keyLen
			}
			value, text = bytes.TrimSuffix(text[:n], []byte{'.'}), text[n:] // a trailing period is punctuation
		}

		if !wrapped || len(text) == 0 || !oneOf(text[0], ":=") {
			return unwrap(value)
		}
		text = text[1:] // value is only a key inside the wrapper, as in {"stringValue":"x"}
	}
	return nil
}

// unwrap extracts the value from the contents of a string or CSV cell. It removes color
// codes and surrounding whitespace, and then either removes another wrapper or decodes
// percent-encoding.
func unwrap(value []byte) []byte {
	value = bytes.TrimSpace(stripColors(value))
	if n := len(value); n > 1 && oneOf(value[n-1], closers+quotes) && oneOf(value[wrapperLen(value)], openers+quotes) {
		return valueAt(value)
	}
	return percentDecode(value)
}

var placeholders = []string{"", "-", "null", "nil", "<nil>", "none", "n/a", "undefined", "unknown", "optional.empty"}

// isPlaceholder reports whether value is one of the strings that loggers write in place of
// a missing value.
func isPlaceholder(value []byte) bool {
	return slices.ContainsFunc(placeholders, func(p string) bool { return strings.EqualFold(p, string(value)) })
}
