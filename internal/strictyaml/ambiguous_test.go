package strictyaml_test

import (
	"testing"

	"signet/testutil/expect"
)

func TestAmbiguousStringsAreRejected(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]wantViolation{
		"on: true\nname: >-\n  a\n  b": {2, "", "ends the file", "line break"},
		"name: |+\n  a\n  ":            {1, "", "ends the file", "line break"},
		"name: |\n  a\n    ":           {1, "", "ends the file", "line break"},
		"name: 'a\n  '' b'\n":          {1, "", "first word is ''", "one line"},
		"list: ['a\r\n  '' ']\r\n":     {1, "", "first word is ''", "one line"},
		"name: \"a\\ \n  b\"\n":        {1, "", "backslash", "one line"},
		"name: \"a \\\n\n  b\"\n":      {1, "", "backslash", "one line"},
	} {
		t.Run(text, func(t *testing.T) {
			t.Parallel()
			_, err := read(text)
			checkViolations(t, err, want)
		})
	}
}

func TestOrdinaryMultilineStrings(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"name: >-\n  a\n  b\n":         "a b",
		"name: >-\n  a\n  b\non: true": "a b",
		"name: >-\n  a":                "a",
		"name: |\n  a\n  b":            "a\nb",
		"name: |\n  a\n  ":             "a\n",
		"name: |+\n  a\n\n":            "a\n\n",
		"name: 'it''s\n  ''a'' b'":     "it's 'a' b",
		"name: 'a\n\n  b\n\n  '":       "a\nb\n",
		"name: \"a\\\n  \\ b\"":        "a b",
		"name: a # \\ \n":              "a",
	} {
		t.Run(text, func(t *testing.T) {
			t.Parallel()
			got, err := read(text)
			checkViolations(t, err)
			expect.Equal(t, "name", got.name, want)
		})
	}
}
