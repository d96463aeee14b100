package logsafe_test

import (
	"slices"
	"strings"
	"testing"

	"signet/internal/logsafe"
)

func TestOriginals(t *testing.T) {
	for name, c := range map[string]struct {
		text       string
		others     []string // besides text
		incomplete bool
	}{
		"empty":                  {},
		"plain":                  {text: "user:dana"},
		"direction mark":         {text: `dana\u200f`, others: []string{"dana\u200f"}},
		"after a backslash":      {text: `CORP\\u200f`, others: []string{"CORP\\\u200f"}},
		"two escapes":            {text: `\u200e\u007f`, others: []string{"\u200e\\u007f", "\\u200e\x7f", "\u200e\x7f"}},
		"escapes never written":  {text: `CORP\u1234\u0041\u000a\u200F\ud800\n\u200`},
		"short name like secret": {text: "user:sgc_a..."},
		"masked secret":          {text: "user:sgc_...", incomplete: true},
		"masked refresh token":   {text: "sgr_...@example.com", incomplete: true},
		"too many escapes":       {text: strings.Repeat(`\u200f`, 9), others: []string{strings.Repeat("\u200f", 9)}, incomplete: true},
	} {
		t.Run(name, func(t *testing.T) {
			got, complete := logsafe.Originals(c.text)
			want := append([]string{c.text}, c.others...)
			slices.Sort(got)
			slices.Sort(want)
			if !slices.Equal(got, want) || complete == c.incomplete {
				t.Errorf("got %+q, %t; want %+q, %t", got, complete, want, !c.incomplete)
			}
		})
	}
}

func FuzzOriginals(f *testing.F) {
	f.Add("CORP\\u200e1\u200f")
	f.Add("\\u\u202a\\u0041\\\u202c\xff")
	f.Add(strings.Repeat("\u061c", 8))
	f.Add("\u200fsgc_" + strings.Repeat("a", 43))
	f.Fuzz(func(t *testing.T, original string) {
		text := logsafe.Text(original)
		all, complete := logsafe.Originals(text)
		if complete && !slices.Contains(all, original) {
			t.Errorf("got %+q, which lacks %+q", all, original)
		}
		for _, s := range all {
			if logsafe.Text(s) != text {
				t.Errorf("got %+q, which is not written as %+q", s, text)
			}
		}
	})
}
