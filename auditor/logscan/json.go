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

// A scanner finds the end of a JSON value. It tracks only quotes and brackets, so it is
// much faster than a decoder, but it does not validate the value.
type scanner struct {
	pos      int
	depth    int // number of open brackets
	inString bool
}

// end returns the length of the value at the start of text, or -1 if the value is
// incomplete. After a result of -1, the caller may append to text and call the method
// again.
func (s *scanner) end(text []byte) int {
	for s.pos < len(text) {
		if s.inString {
			n := bytes.IndexByte(text[s.pos:], '"')
			if n < 0 {
				s.pos = len(text)
				return -1
			}
			s.pos += n + 1
			s.inString = isEscaped(text[:s.pos-1])
			if !s.inString && s.depth == 0 {
				return s.pos
			}
			continue
		}

		c := text[s.pos]
		endsScalar := s.depth == 0 && (c == ',' || c == '}' || c == ']')
		if endsScalar {
			return s.pos
		}
		s.pos++
		switch c {
		case '"':
			s.inString = true
		case '{', '[':
			s.depth++
		case '}', ']':
			s.depth--
			if s.depth == 0 {
				return s.pos
			}
		}
	}
	return -1
}

// isEscaped reports whether text ends in an odd number of backslashes.
func isEscaped(text []byte) bool {
	n := 0
	for n < len(text) && text[len(text)-1-n] == '\\' {
		n++
	}
	return n%2 == 1
}

const whitespace = " \t\r\n"

// values yields the elements of an array, or the alternating names and values of an object.
// The last item may be truncated.
func values(container []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		rest := container[1:]
		for {
			rest = bytes.TrimLeft(rest, whitespace+",:")
			if len(rest) == 0 || rest[0] == '}' || rest[0] == ']' {
				return
			}
			end := (&scanner{}).end(rest)
			if end < 0 {
				end = len(rest)
			}
			if !yield(bytes.TrimRight(rest[:end], whitespace)) {
				return
			}
			rest = rest[end:]
		}
	}
}

// Members yields the name and value of each member of a JSON object. Names are stripped of
// their quotes but not unescaped. The last member may be truncated.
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

// options makes the decoder accept invalid UTF-8 and duplicate names, as encoding/json
// does. Vault and Signet never write such JSON, but other programs may.
var options = json.JoinOptions(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))

// Decode unmarshals record into a struct of [Text] and [Raw] fields. The decoded fields
// share memory with record. Decode reports whether record is valid JSON, even if a value
// has the wrong type for its field.
func Decode(record []byte, dst any) (isJSON bool) {
	err := json.Unmarshal(record, dst, options)
	_, typeMismatch := errors.AsType[*json.SemanticError](err)
	return err == nil || typeMismatch
}

// DecodeStrict is like [Decode], but also returns false if a value has the wrong type.
func DecodeStrict(record []byte, dst any) bool { return json.Unmarshal(record, dst, options) == nil }

// Raw is an undecoded JSON value.
type Raw []byte

// UnmarshalJSONFrom implements json.UnmarshalerFrom.
func (r *Raw) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	value, err := d.ReadValue()
	*r = Raw(value)
	return err
}

// List decodes up to limit elements of a JSON array into a slice of structs, and reports whether
// the array has more. An element of the wrong type is left as the zero value. List returns nil if
// r is not an array.
func List[T any](r Raw, limit int) (all []T, more bool) {
	if len(r) == 0 || r[0] != '[' {
		return nil, false
	}
	if bytes.Count(r, []byte{','}) < limit && DecodeStrict(r, &all) {
		return all, false
	}

	all = nil
	for element := range values(r) {
		if len(all) == limit {
			return all, true
		}
		var value T
		Decode(element, &value)
		all = append(all, value)
	}
	return all, false
}

// Text holds the contents of a JSON string. If the JSON value is null, the Text is nil. If
// the value has any other type, the Text holds its raw JSON.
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

// Time parses t as RFC 3339. It returns the zero time on failure.
func (t Text) Time() time.Time {
	at, _ := time.Parse(time.RFC3339Nano, string(t))
	return at
}

// Int parses t as an integer. It returns 0 if t is negative or invalid.
func (t Text) Int() int {
	n, _ := t.Integer()
	return max(0, int(n))
}

// Integer parses t as an integer. It accepts all the notations used by log stores, such as
// 1795780000, 1.0 and 1.79578e+09.
func (t Text) Integer() (n int64, ok bool) {
	if len(t) == 0 {
		return 0, false // absent members are common, and strconv allocates its errors
	}
	n, err := strconv.ParseInt(string(t), 10, 64)
	if err == nil {
		return n, true
	}
	const maxExact = 1 << 53 // float64 is exact for integers up to this value
	number, err := strconv.ParseFloat(string(t), 64)
	if err != nil || math.Abs(number) > maxExact || number != math.Trunc(number) {
		return 0, false
	}
	return int64(number), true
}
