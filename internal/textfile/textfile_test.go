package textfile_test

import (
	"bytes"
	"errors"
	"testing"
	"unicode/utf8"

	"signet/internal/textfile"
	"signet/testutil"
)

func lineOf(err error) int {
	if invalid, ok := errors.AsType[*textfile.Error](err); ok {
		return invalid.Line
	}
	return 0
}

func TestDecode(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		data, want string
		line       int // of Decode's error
		inPlace    int // the line of Validate's error
	}{
		"empty":                   {},
		"UTF-8":                   {data: "ü\r\n\ufffd", want: "ü\r\n\ufffd"},
		"UTF-8 with marks":        {data: "\ufeffa\n\ufeffb", want: "a\n\ufeffb"},
		"UTF-16LE":                {data: testutil.UTF16("ü𝄞\r\n"), want: "ü𝄞\r\n", inPlace: 1},
		"UTF-16BE":                {data: "\xfe\xff\x00\xfc", want: "ü", inPlace: 1},
		"Windows-1252":            {data: "a\n\xfc\n", want: "a\n\xfc\n", line: 2, inPlace: 2},
		"Windows-1252 after mark": {data: "\ufeff\xfc", want: "\xfc", line: 1, inPlace: 1},
		"UTF-16 without a mark":   {data: "a\x00b\x00", want: "ab", line: 1, inPlace: 1},
		"UTF-32":                  {data: "\xff\xfe\x00\x00a\x00\x00\x00", want: "a", line: 1, inPlace: 1},
		"UTF-16 after UTF-8":      {data: "a\nb\x00\n\x00", want: "a\nb\n", line: 2, inPlace: 2},
		"newline after UTF-16":    {data: testutil.UTF16("a") + "\n", want: "a\n", line: 1, inPlace: 1},
		"line after UTF-16":       {data: testutil.UTF16("a\n# end") + "\nb: 1\n", want: "a\n# end\nb: 1\n", line: 2, inPlace: 1},
		"misaligned UTF-16":       {data: testutil.UTF16("a\n") + "\n-\x00-\x00-\x00\n", want: "a\n\n---\n", line: 2, inPlace: 1},
		"PEM after UTF-16":        {data: testutil.UTF16("a\n") + "-----BEGIN", want: "a\n-----BEGIN", line: 2, inPlace: 1},
	} {
		t.Run(name, func(t *testing.T) {
			text, err := textfile.Decode([]byte(c.data))
			if string(text) != c.want || lineOf(err) != c.line {
				t.Errorf("Decode = %q, %v; want %q and line %d", text, err, c.want, c.line)
			}
			if err := textfile.Validate([]byte(c.data)); lineOf(err) != c.inPlace {
				t.Errorf("Validate = %v, want line %d", err, c.inPlace)
			}
		})
	}
}

// No bytes before a PEM block can hide it.
func FuzzDecode(f *testing.F) {
	for _, seed := range []string{"", "\ufeff", "\xfc", "\xfe\xff", "\xff\xfea", testutil.UTF16("a\n")} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, before string) {
		const marker = "-----BEGIN X-----\n"
		text, err := textfile.Decode([]byte(before + marker))
		if !bytes.HasSuffix(text, []byte(marker)) {
			t.Errorf("got %q, which lacks the marker", text)
		}
		if err == nil && !utf8.Valid(text) {
			t.Errorf("got invalid text %q without an error", text)
		}
	})
}
