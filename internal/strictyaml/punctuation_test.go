package strictyaml_test

import "testing"

func TestStrayPunctuation(t *testing.T) {
	t.Parallel()
	for text, want := range map[string][]wantViolation{
		"name: a,":                  {{1, "name", "ends in a comma", "remove the comma"}},
		"name: “a”":                 {{1, "name", "curly quotes", "straight quotes"}},
		"name: „a“":                 {{1, "name", "curly quotes", "straight quotes"}},
		"name: ‘a'":                 {{1, "name", "curly quotes", "straight quotes"}},
		"name: a\nlist:\n- b,\n- c": {{3, "list[0]", "ends in a comma", "remove the comma"}},
		"name: a\nlist: [b, c,]":    nil,
		"name: a,b":                 nil,
		"name: 'a,'":                nil,
		`name: "“a”"`:               nil,
		"name: ’s-Hertogenbosch":    nil,
		"name: the “a” team":        nil,
	} {
		t.Run(text, func(t *testing.T) {
			t.Parallel()
			_, err := read(text)
			checkViolations(t, err, want...)
		})
	}
}

func TestStrayWhitespace(t *testing.T) {
	t.Parallel()
	for text, want := range map[string][]wantViolation{
		"{name: a, list: [b:c,\u00a0d:e]}": {{1, "list[1]", "a no-break space", "plain space"}},
		"name: a\u00a0":                    {{1, "name", "a no-break space", "plain space"}},
		"name: a\nlist: \u00a0[b]":         {{2, "list", "a no-break space", "[...]"}},
		"name: a\non: true\u00a0":          {{2, "on", "a no-break space", "true or false"}},
		"name: a\nlist: [b\n\n\n  c]":      {{2, "list[0]", "blank lines", "comma"}},
		"name: a\u00a0b":                   nil,
		"name: '\u00a0a'":                  nil,
	} {
		t.Run(text, func(t *testing.T) {
			t.Parallel()
			_, err := read(text)
			checkViolations(t, err, want...)
		})
	}
}
