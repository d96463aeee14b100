package strictyaml_test

import (
	"testing"

	"signet/testutil/expect"
)

func TestMultilineStrings(t *testing.T) {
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

		// Some YAML libraries get the whitespace of these wrong.
		"on: true\nname: >-\n  a\n  b": "a b",
		"name: 'a\n  '' b'\n":          "a ' b",
		"name: 'a\r\n  '' '\r\n":       "a ' ",
		"name: \"a\\ \n  b\"\n":        "a  b",
		"name: \"a \\\n\n  b\"\n":      "a \nb",

		// The end of the file ends a line of spaces, as in case L24T of the YAML test suite.
		"name: |+\n  a\n  ":  "a\n\n",
		"name: |\n  a\n    ": "a\n  \n",
	} {
		t.Run(text, func(t *testing.T) {
			t.Parallel()
			got, err := read(text)
			checkViolations(t, err)
			expect.Equal(t, "name", got.name, want)
		})
	}
}
