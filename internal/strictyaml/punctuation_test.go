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
