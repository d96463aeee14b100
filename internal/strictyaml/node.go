package strictyaml

import (
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"
)

// A kind is the type of a value.
type kind uint8

const (
	omittedKind kind = iota // nothing follows the key or the dash
	nullKind
	stringKind
	integerKind
	floatKind
	nonFiniteKind // .inf or .nan
	boolKind
	mappingKind
	listKind
	timeKind  // a string with a tag that Ansible or PyYAML adds to a time
	tagKind   // any other value with a tag
	aliasKind // an alias that was not resolved
	unsupportedKind
)

// String describes k for a message.
func (k kind) String() string {
	return [...]string{
		omittedKind:     "no value",
		nullKind:        "no value",
		stringKind:      "a string",
		integerKind:     "a number",
		floatKind:       "a number",
		nonFiniteKind:   "a number",
		boolKind:        "a boolean",
		mappingKind:     "a mapping",
		listKind:        "a list",
		timeKind:        "a tag",
		tagKind:         "a tag",
		aliasKind:       "an alias that does not refer to an earlier mapping, list or string",
		unsupportedKind: "an unsupported value",
	}[k]
}

// A node is a key or a value. It takes half the memory of a [yaml.Node].
type node struct {
	kind kind
	// These fields say how the node is written, even if it has a tag or stands for another node.
	properties uint8 // the number of anchors and tags
	form       yaml.Kind
	style      yaml.Style

	line  int
	text  string
	items []node // a list's items, or a mapping's keys and values in turn

	// Set by a [locator].
	span    Span
	markEnd int // the end of the colon or dash before the node
}

// is reports whether n, which may be nil, has one of the kinds.
func (n *node) is(kinds ...kind) bool { return n != nil && slices.Contains(kinds, n.kind) }

// describe returns n's kind for a message, with any invisible character that has made n a string.
func (n *node) describe() string {
	if problem := CheckInvisible(n.text); problem != "" && n.kind == stringKind {
		return "a string that " + problem
	}
	return n.kind.String()
}

func (n *node) isNumberOrBool() bool { return n.is(integerKind, floatKind, nonFiniteKind, boolKind) }

func (n *node) isQuoted() bool { return n.style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle) != 0 }

// isBlock reports whether n is a string that starts with | or >.
func (n *node) isBlock() bool { return n.style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0 }

func (n *node) isPlain() bool { return !n.isQuoted() && !n.isBlock() }

// isFlow reports whether n is a list in brackets or a mapping in braces.
func (n *node) isFlow() bool { return n.style&yaml.FlowStyle != 0 }

// isTrue returns the value of a boolean.
func (n *node) isTrue() bool { return strings.EqualFold(n.text, "true") }

// pairs yields the keys and values of n, if it is a mapping.
func (n *node) pairs(yield func(key, value *node) bool) {
	if !n.is(mappingKind) {
		return
	}
	for pair := range slices.Chunk(n.items, 2) {
		if !yield(&pair[0], &pair[1]) {
			return
		}
	}
}

// equal reports whether a and b have the same value, wherever and however they are written.
func equal(a, b node) bool {
	return a.kind == b.kind && a.text == b.text && slices.EqualFunc(a.items, b.items, equal)
}

// plainKind returns the kind of an unquoted scalar. It does not use the library's tags, because a
// file's meaning must not change with the library: a date, 1e3 and 089 are strings.
func plainKind(text string) kind {
	switch text {
	case "":
		return omittedKind
	case "null", "Null", "NULL", "~":
		return nullKind
	case "true", "True", "TRUE", "false", "False", "FALSE":
		return boolKind
	case ".inf", ".Inf", ".INF", "-.inf", "-.Inf", "-.INF", ".nan", ".NaN", ".NAN":
		return nonFiniteKind
	}
	k, _ := readNumber(text)
	return k
}

// readNumber returns the kind of the number in text, and its value in decimal notation. The kind
// is stringKind if text, which must not be empty, is not a number of at most 64 bits.
func readNumber(text string) (k kind, decimal string) {
	if strings.IndexByte("0123456789+-.", text[0]) < 0 {
		return stringKind, ""
	}
	digits, sign := strings.ReplaceAll(strings.TrimPrefix(strings.TrimPrefix(text, "+"), "-"), "_", ""), ""
	if text[0] == '-' {
		sign = "-"
	}

	base := 10
	switch {
	case strings.HasPrefix(digits, "0x"):
		base, digits = 16, digits[2:]
	case strings.HasPrefix(digits, "0o"):
		base, digits = 8, digits[2:]
	case strings.HasPrefix(digits, "0b"):
		base, digits = 2, digits[2:]
	case strings.Contains(digits, "."):
		if f, err := strconv.ParseFloat(sign+digits, 64); err == nil {
			return floatKind, strconv.FormatFloat(f, 'f', -1, 64)
		}
	case strings.HasPrefix(digits, "0"):
		base = 8
	}

	if n, err := strconv.ParseUint(sign+digits, base, 64); err == nil {
		return integerKind, strconv.FormatUint(n, 10)
	}
	if n, err := strconv.ParseInt(sign+digits, base, 64); err == nil && sign != "" {
		return integerKind, strconv.FormatInt(n, 10)
	}
	return stringKind, ""
}
