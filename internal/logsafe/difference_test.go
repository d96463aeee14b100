package logsafe_test

import (
	"strings"
	"testing"

	"signet/internal/logsafe"
)

func TestDifference(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 300)
	for name, c := range map[string]struct{ got, want, note string }{ // spaces separate several values
		"equal":               {"Süd", "Süd", ""},
		"ASCII":               {"main", "mail", ""},
		"ASCII prefix":        {"main", "main2", ""},
		"other word":          {"Süd", "Nord", ""},
		"after an accent":     {"Süd-1", "Süd-2", ""},
		"decomposed accent":   {"Su\u0308d", "Süd", " (character 2 is U+0075 'u', not U+00FC 'ü')"},
		"Cyrillic letter":     {"pr\u043ed", "prod", " (character 3 is U+043E '\u043e', not U+006F 'o')"},
		"invisible character": {"prod\u200b", "prod", " (character 5 is U+200B, not the end)"},
		"missing character":   {"prod", "prod\u200b", " (character 5 is the end, not U+200B)"},
		"control character":   {"a\u202e", "ab", " (character 2 is U+202E, not U+0062 'b')"},
		"truncated":           {long + "a", long + "b", " (character 301 is U+0061 'a', not U+0062 'b')"},
		"secret":              {"sgc_aü", "sgc_bü", " (they differ in a masked secret)"},
		"closest of several":  {"x \u0430pi", "billing api stock", " (character 1 is U+0430 '\u0430', not U+0061 'a')"},
		"one of several":      {"Süd x", "Süd Süß", ""},
		"no value":            {"", "Süd", ""},
	} {
		if note := logsafe.ListDifference(strings.Fields(c.got), strings.Fields(c.want)); note != c.note {
			t.Errorf("%s: got %q, want %q", name, note, c.note)
		}
	}
}
