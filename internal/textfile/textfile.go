// Package textfile turns the bytes of a file that a person or a shell wrote into text.
package textfile

import (
	"bytes"
	"fmt"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// The two parts of an [Error]'s message.
const (
	Problem = "invalid UTF-8"
	Remedy  = "save the file as plain UTF-8, not as UTF-16 or Windows-1252"
)

// An Error names the first line of a file that is not text. The caller adds the file's name.
type Error struct{ Line int }

func (e *Error) Error() string { return fmt.Sprintf("line %d: %s; %s", e.Line, Problem, Remedy) }

// Decode returns data as UTF-8 without a byte order mark. Data must be UTF-8, or UTF-16 with
// a mark, which Windows PowerShell writes. Check any size limit first, because decoding
// changes the size.
//
// With an [*Error], Decode still returns all of the file's ASCII, even if parts in different
// encodings were joined. A caller that only searches for ASCII, such as a PEM block or a JWT,
// can therefore ignore the error.
func Decode(data []byte) ([]byte, error) {
	if len(data) > 0 && data[0] < utf8.RuneSelf && Validate(data) == nil {
		return data, nil // there is no byte order mark, so spare a large file the copy
	}

	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), data) // replaces what it cannot decode
	err := Validate(text)

	if utf16 := !bytes.HasSuffix(data, text); utf16 {
		if i := appendedAt(data, text); i >= 0 {
			text, err = data[len("\xff\xfe"):], errorAfter(text[:i])
		}
	}

	if err != nil {
		return bytes.ReplaceAll(text, []byte{0}, nil), err
	}
	return text, nil
}

// appendedAt returns an index in the line of text at which something else was appended to the
// UTF-16 in data, or -1. Such bytes decode as other characters, which could hide a setting in a
// comment: a byte that is left over as U+FFFD, the dashes of a PEM marker as U+2D2D or U+2D00,
// and a final newline as part of a letter.
func appendedAt(data, text []byte) int {
	i := bytes.IndexAny(text, "\ufffd\u2d2d\u2d00")
	if i < 0 && bytes.HasSuffix(data, []byte("\n")) && !bytes.HasSuffix(text, []byte("\n")) {
		return len(text)
	}
	return i
}

// Validate returns an [*Error] unless data is UTF-8 as it stands, as a file must be if Signet
// edits it in place. A NUL byte is invalid, because it indicates UTF-16 without a mark, which
// PowerShell appends to a file in any encoding.
func Validate(data []byte) error {
	offset := 0
	for line := range bytes.Lines(data) {
		if !utf8.Valid(line) || bytes.IndexByte(line, 0) >= 0 {
			return errorAfter(data[:offset])
		}
		offset += len(line)
	}
	return nil
}

func errorAfter(valid []byte) error { return &Error{Line: bytes.Count(valid, []byte("\n")) + 1} }
