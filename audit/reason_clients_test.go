package audit_test

import (
	"fmt"
	"strings"
	"testing"

	"signet/audit"
	"signet/testutil/expect"
)

func TestChangedClients(t *testing.T) {
	t.Parallel()
	for changed, want := range map[string]string{
		"":                                "map[] false",
		"added a":                         "map[added:[a]] false",
		"added a, b; edited c; removed d": "map[added:[a b] edited:[c] removed:[d]] false",
		"added a and 3 more; removed b":   "map[added:[a] removed:[b]] true",
		"edited and, more, removed":       "map[edited:[and more removed]] false",
		"added a, and; removed and":       "map[added:[a and] removed:[and]] false",
		"added a, and and 2 more":         "map[added:[a and]] true",
	} {
		for _, failure := range []string{"", "the file is invalid; the last valid version stays in effect"} {
			r := audit.Record{Reason: failure}
			r.SetChangedClients(changed)
			if !strings.HasPrefix(r.Reason, failure) {
				t.Errorf("got reason %q, want the prefix %q", r.Reason, failure)
			}
			expect.Equal(t, "changed clients in "+r.Reason, r.ChangedClients(), changed)
			if changed == "" {
				expect.Equal(t, "reason without changed clients", r.Reason, failure)
			}
		}

		if got := fmt.Sprint(audit.ParseChangedClients(changed)); got != want {
			t.Errorf("ParseChangedClients(%q) = %s, want %s", changed, got, want)
		}
	}
}

func FuzzParseChangedClients(f *testing.F) {
	f.Add("added a, b and 3 more; edited c")
	f.Fuzz(func(t *testing.T, changed string) {
		byVerb, _ := audit.ParseChangedClients(changed)
		for verb, ids := range byVerb {
			for _, id := range ids {
				if !strings.Contains(changed, id) || strings.Contains(id, ", ") {
					t.Errorf("got %s %q from %q", verb, id, changed)
				}
			}
		}
	})
}
