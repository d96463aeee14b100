package apilog

import (
	"bytes"
	"strings"
)

const (
	spaces  = " \t\r\n"
	quotes  = `"'`
	openers = "{[("
	closers = "}])"
)

type itemKind int

const (
	punctItem  itemKind = iota // a single byte that is not part of any other item
	wordItem                   // base64url characters, dots and percent signs
	stringItem                 // includes the quotes
	escapeItem                 // a backslash escape outside a string
	urlItem
)

// A lexer splits text of unknown format into items. It accepts any input. For example, a
// quote that does not start a well-formed string is treated as punctuation.
type lexer struct {
	text []byte
	pos  int
	// delimiter is the most recent whitespace character, comma, semicolon or vertical bar.
	// It is assumed to be the log's field delimiter.
	delimiter byte
	// strayUntil holds an offset for each kind of quote. Before that offset, quotes of that
	// kind are treated as punctuation and cannot start a string. Without strayUntil, every
	// unclosed quote would cause a rescan, and lexing would take quadratic time.
	strayUntil [len(quotes)]int
}

func (l *lexer) more() bool { return l.pos < len(l.text) }

func (l *lexer) next() (kind itemKind, raw []byte) {
	start := l.pos
	kind, n := l.peek()
	l.pos += n
	return kind, l.text[start:l.pos]
}

func (l *lexer) peek() (kind itemKind, n int) {
	rest, previous := l.text[l.pos:], byte(' ')
	if l.pos > 0 {
		previous = l.text[l.pos-1]
	}

	switch c := rest[0]; c {
	case '"', '\'':
		stray := &l.strayUntil[strings.IndexByte(quotes, c)]
		if l.pos < *stray || wordChars[previous] || oneOf(previous, closers) {
			break
		}
		length, ok := stringLen(rest)
		if ok {
			return stringItem, length
		}
		*stray = l.pos + length
	case '\\':
		if _, length := decodeEscape(rest); length > 0 {
			return escapeItem, length
		}
	case '?':
		return urlItem, l.unquotedLen()
	case '/':
		if startsValue(previous) && !bytes.HasPrefix(rest, []byte("//")) {
			return urlItem, l.unquotedLen()
		}
	case ' ', '\t', '\n', ',', ';', '|':
		l.delimiter = c
	default:
		length := spanLen(rest, &wordChars)
		if length == 0 {
			break
		}
		if startsValue(previous) && bytes.HasPrefix(rest[length:], []byte("://")) {
			return urlItem, l.unquotedLen()
		}
		return wordItem, length
	}
	return punctItem, 1
}

func startsValue(previous byte) bool { return oneOf(previous, spaces+openers+"=:,;|") }

// unquotedLen returns the length of the unquoted value at the current position. The value
// ends at whitespace or the field delimiter, and excludes trailing closing brackets.
func (l *lexer) unquotedLen() int {
	rest := l.text[l.pos:]
	n := 0
	for n < len(rest) && !oneOf(rest[n], spaces) && (rest[n] != l.delimiter || l.delimiter == 0) {
		n++
	}
	return len(bytes.TrimRight(rest[:n], closers+","))
}

// stringLen returns the length of the quoted string at the start of text. If the closing
// quote is missing or is immediately followed by a word, "{" or "/", then ok is false and n
// is the number of bytes examined.
func stringLen(text []byte) (n int, ok bool) {
	quote := text[0]
	for i := 1; i < len(text); i++ {
		switch {
		case text[i] == '\\':
			i++
		case text[i] != quote:
		case i+1 == len(text):
			return i + 1, true
		case text[i+1] == quote:
			i++ // a doubled quote, as in CSV
		case wordChars[text[i+1]] || oneOf(text[i+1], "{/"):
			return i, false
		default:
			return i + 1, true
		}
	}
	return len(text), false
}

func oneOf(c byte, set string) bool { return strings.IndexByte(set, c) >= 0 }

func isLetter(c byte) bool { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') }

func isAlphanumeric(c byte) bool { return isLetter(c) || (c >= '0' && c <= '9') }

// The character classes are lookup tables, because every byte of a log is tested against
// them.
var (
	base64URLChars = newCharClass("-_")
	wordChars      = newCharClass("-_.%")
)

func newCharClass(extra string) (class [256]bool) {
	for c := range class {
		class[c] = isAlphanumeric(byte(c)) || oneOf(byte(c), extra)
	}
	return class
}

// spanLen returns the number of leading bytes of text that are in class.
func spanLen(text []byte, class *[256]bool) (n int) {
	for n < len(text) && class[text[n]] {
		n++
	}
	return n
}
