package logscan

import (
	"bytes"
	"errors"
	"iter"
	"math"
	"strconv"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// scanner finds the end of a JSON value. It looks only at quotes and brackets, so it is much faster than a decoder, and
// does not notice if the value is no valid JSON.
type scanner struct {
	at       int
	depth    int // of brackets
	inString bool
}

// end returns the length of the value with which text begins, and -1 if it does not end in text. Then end can be called
// again with the same text and what follows it.
func (s *scanner) end(text []byte) int {
	for s.at < len(text) {
		if s.inString {
			n := bytes.IndexByte(text[s.at:], '"')
			if n < 0 {
				s.at = len(text)
				return -1
			}
			s.at += n + 1
			s.inString = isEscaped(text[:s.at-1])
			if !s.inString && s.depth == 0 {
				return s.at
			}
			continue
		}
		c := text[s.at]
		endsScalar := s.depth == 0 && (c == ',' || c == '}' || c == ']')
		if endsScalar {
			return s.at
		}
		s.at++
		switch c {
		case '"':
			s.inString = true
		case '{', '[':
			s.depth++
		case '}', ']':
			s.depth--
			if s.depth == 0 {
				return s.at
			}
		}
	}
	return -1
}

// isEscaped reports whether the character behind a text is escaped: the text ends in an odd number of backslashes.
func isEscaped(text []byte) bool {
	n := 0
	for n < len(text) && text[len(text)-1-n] == '\\' {
		n++
	}
	return n%2 == 1
}

const blanks = " \t\r\n"

// values returns the elements of a JSON array, or the names and the values of an object. The last one may be cut off.
func values(container []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		rest := container[1:]
		for {
			rest = bytes.TrimLeft(rest, blanks+",:")
			if len(rest) == 0 || rest[0] == '}' || rest[0] == ']' {
				return
			}
			end := (&scanner{}).end(rest)
			if end < 0 {
				end = len(rest)
			}
			if !yield(bytes.TrimRight(rest[:end], blanks)) {
				return
			}
			rest = rest[end:]
		}
	}
}

// Members returns the members of a JSON object: the name as it is written, without its quotes, and the value. The last
// one may be cut off.
func Members(object []byte) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		var name []byte
		for text := range values(object) {
			if name == nil {
				name = text
				continue
			}
			if !yield(string(bytes.Trim(name, `"`)), text) {
				return
			}
			name = nil
		}
	}
}

// options make the parser accept invalid UTF-8 and names that occur twice in an object, as
// encoding/json does. Vault and Signet write neither, but other programs may.
var options = json.JoinOptions(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))

// Decode reads a record's JSON into a struct whose members are [Text] and [Raw], which are slices of the record. A member
// of another type than the struct expects does not make it less JSON.
func Decode(record []byte, into any) (isJSON bool) {
	err := json.Unmarshal(record, into, options)
	_, otherType := errors.AsType[*json.SemanticError](err)
	return err == nil || otherType
}

// Raw is a JSON value as it stands in the record.
type Raw []byte

// UnmarshalJSONFrom implements json.UnmarshalerFrom.
func (r *Raw) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	value, err := d.ReadValue()
	*r = Raw(value)
	return err
}

// List reads a JSON array into structs. An element that does not fit the struct becomes an empty one. List returns nil
// for any other value.
func List[T any](r Raw) []T {
	var all []T
	if json.Unmarshal(r, &all, options) == nil {
		return all
	}
	var elements []Raw
	Decode(r, &elements)
	if elements == nil {
		return nil
	}
	all = make([]T, len(elements))
	for i, element := range elements {
		Decode(element, &all[i])
	}
	return all
}

// Text is the text of a JSON string. It is nil for null, and the JSON itself for any other value.
type Text []byte

// UnmarshalJSONFrom implements json.UnmarshalerFrom.
func (t *Text) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	value, err := d.ReadValue()
	switch {
	case err != nil || value[0] == 'n': // null
		*t = nil
	case value[0] != '"':
		*t = Text(value)
	case bytes.IndexByte(value, '\\') < 0:
		*t = Text(value[1 : len(value)-1])
	default:
		*t, _ = jsontext.AppendUnquote(nil, value) // replaces invalid UTF-8, as encoding/json does
	}
	return err
}

// Time reads a time in RFC 3339. It returns the zero time for any other text.
func (t Text) Time() time.Time {
	at, _ := time.Parse(time.RFC3339Nano, string(t))
	return at
}

// Int returns 0 for a negative number and for any other text.
func (t Text) Int() int {
	n, _ := t.WholeNumber()
	return max(0, int(n))
}

// WholeNumber reads a whole number as any log store writes it, such as 1795780000, 1.0 or 1.79578e+09.
func (t Text) WholeNumber() (n int64, ok bool) {
	n, err := strconv.ParseInt(string(t), 10, 64)
	if err == nil {
		return n, true
	}
	const largest = 1 << 53 // a float64 has all whole numbers up to this one
	number, err := strconv.ParseFloat(string(t), 64)
	if err != nil || math.Abs(number) > largest || number != math.Trunc(number) {
		return 0, false
	}
	return int64(number), true
}
