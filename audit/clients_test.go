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
	many := make([]string, 1002)
	for i := range many {
		many[i] = fmt.Sprint("x", i)
	}
	twenty := strings.Join(many[:20], ", ")

	for name, c := range map[string]struct {
		added, edited, removed []string
		want                   map[string][]string
		partial                bool
		text                   string
	}{
		"none": {want: map[string][]string{}},
		"every verb": {
			added: []string{"a", "b"}, edited: []string{"c"}, removed: []string{"d"},
			want: map[string][]string{"added": {"a", "b"}, "edited": {"c"}, "removed": {"d"}},
			text: "added a, b; edited c; removed d",
		},
		"more than are described": {added: many[:25], want: map[string][]string{"added": many[:25]}, text: "added " + twenty + " and 5 more"},
		"more than fit": {
			removed: many, want: map[string][]string{"removed": many[:1000]}, partial: true,
			text: "removed " + twenty + " and 980 more; changed 2 more",
		},
	} {
		var r audit.Record
		r.SetChangedClients(c.added, c.edited, c.removed)
		got, partial := r.ChangedClients()
		expect.Equal(t, name+": clients", got, c.want)
		expect.Equal(t, name+": partial", partial, c.partial)
		expect.Equal(t, name+": description", r.DescribeChangedClients(), c.text)
	}
}

// Releases before 0.22.0 stored a sentence in the reason.
func TestChangedClientsInReason(t *testing.T) {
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
		for _, failure := range []string{"", "the file is invalid; the last valid version stays in effect; "} {
			r := audit.Record{Reason: failure + "clients changed: " + changed}
			expect.Equal(t, "description of "+r.Reason, r.DescribeChangedClients(), changed)
			expect.Equal(t, "clients in "+r.Reason, fmt.Sprint(r.ChangedClients()), want)
		}
	}
}

func FuzzParseChangedClients(f *testing.F) {
	f.Add("added a, b and 3 more; edited c")
	f.Fuzz(func(t *testing.T, changed string) {
		r := audit.Record{Reason: "clients changed: " + changed}
		byVerb, _ := r.ChangedClients()
		for verb, ids := range byVerb {
			for _, id := range ids {
				if !strings.Contains(changed, id) || strings.Contains(id, ", ") {
					t.Errorf("got %s %q from %q", verb, id, changed)
				}
			}
		}
	})
}
