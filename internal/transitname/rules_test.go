package transitname_test

import (
	"strings"
	"testing"

	"signet/internal/transitname"
)

func TestRules(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]struct{ key, mount bool }{
		"signet-es256":           {key: true, mount: true},
		"a":                      {key: true, mount: true},
		"_a_":                    {key: true, mount: true},
		"-a":                     {key: false, mount: false},
		"a-":                     {key: false, mount: true},
		"a.b":                    {key: false, mount: true},
		"team/transit":           {key: false, mount: true},
		"/transit":               {key: false, mount: false},
		"transit/":               {key: false, mount: false},
		"a//b":                   {key: false, mount: false},
		"":                       {key: false, mount: false},
		"*":                      {key: false, mount: false},
		"+":                      {key: false, mount: false},
		`x" {} path "y`:          {key: false, mount: false},
		"a\n":                    {key: false, mount: false},
		"ä":                      {key: false, mount: false},
		strings.Repeat("a", 128): {key: true, mount: true},
		strings.Repeat("a", 129): {key: false, mount: true},
	} {
		if got := transitname.ValidKey(name); got != want.key {
			t.Errorf("ValidKey(%q) = %v, want %v", name, got, want.key)
		}
		if got := transitname.ValidMount(name); got != want.mount {
			t.Errorf("ValidMount(%q) = %v, want %v", name, got, want.mount)
		}
	}
}
