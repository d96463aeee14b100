package strictyaml_test

import (
	"strings"
	"testing"

	"signet/internal/strictyaml"
	"signet/testutil/expect"
)

func TestJSONAfterCommentsOrMarker(t *testing.T) {
	t.Parallel()
	for _, head := range []string{"# a\n", "---\n", "--- ", "---\r\n", "# a\n---\t# b\n\n# c\n  "} {
		text := head + `{"m": {"a": "\ud83d\ude00"}}`
		expect.Equal(t, text, asJSON(text), `{"a":"😀"}`)
		expect.Equal(t, "line in "+text, strictyaml.Parse([]byte(text)).Root().At("m").Line, strings.Count(head, "\n")+1)
	}
}

func TestSyntaxRemedies(t *testing.T) {
	t.Parallel()
	for value, remedy := range map[string]string{
		"[r]#c":          "a space before #",
		"%x":             "quote a value",
		",x":             "quote a value",
		"}x":             "quote a value",
		"{t: r:}":        "quote a value",
		"{t: -}":         "quote a value",
		"[-]":            "quote a value",
		"&é [a]":         "non-ASCII anchors",
		nest(70, "a"):    "deep nesting",
		`"\ud83d\ude00"`: "write the character itself",
	} {
		t.Run(value, func(t *testing.T) {
			t.Parallel()
			_, err := read("name: " + value + "\n")
			checkViolations(t, err, wantViolation{1, "", "invalid YAML", remedy})
		})
	}
}

func TestVersionDirective(t *testing.T) {
	t.Parallel()
	const value = `{"a":"no","b":"%YAML 1.2"}`
	for head, want := range map[string]string{
		"%YAML 1.1\n":             value,
		"%YAML 1.2\n":             value,
		"\ufeff%YAML 1.2\r\n":     value,
		"# a\n\n%YAML  1.2 # b\n": value,

		"%TAG ! tag:example.com,2027:\n%YAML 1.2\n": value,

		"%YAML 1.20\n":           "",
		"%YAML 2.0\n":            "",
		"%YAML 1.2\n%YAML 1.2\n": "",
	} {
		t.Run(head, func(t *testing.T) {
			expect.Equal(t, "value", asJSON(head+"---\nm: {a: no, b: '%YAML 1.2'}\n"), want)
		})
	}
}
