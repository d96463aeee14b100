package ledger_test

import (
	"cmp"
	"os"
	"slices"
	"testing"

	"signet/admin/auditor/ledger"
)

// The person who accepts an ID must see what it covers, and only an open day has anything to accept.
func TestReviewIDs(t *testing.T) {
	t.Parallel()
	a, b := forged(0, "a"), forged(0, "b")
	a.Description, b.Description = "about a", "about b"
	stayOpen := func(*site) {}
	closeDay := func(s *site) {
		s.acceptFirstDay()
		s.run(a, b)
	}
	damage := func(s *site) {
		if err := os.Truncate(s.firstPath(), 1); err != nil {
			s.t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		then func(*site)
		id   string   // by default, the ID that the day had while it was open
		want []string // the descriptions of the findings, or nil for an error
	}{
		"open day":                     {then: stayOpen, want: []string{"about a", "about b"}},
		"finding of an open day":       {then: stayOpen, id: "b", want: []string{"about b"}},
		"closed day":                   {then: closeDay},
		"finding of a closed day":      {then: closeDay, id: "b"},
		"finding of an unreadable day": {then: damage, id: "b"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			s.run(a, b)
			id := cmp.Or(c.id, s.load()[0].ID)
			c.then(s)
			_, reviews, err := ledger.ReviewIDs(s.dir, s.load(), []string{id})
			var got []string
			for _, r := range reviews {
				for _, f := range r.Findings {
					got = append(got, f.Description)
				}
			}
			if !slices.Equal(got, c.want) || (err != nil) != (c.want == nil) {
				t.Errorf("got %q and the error %v, want %q", got, err, c.want)
			}
		})
	}
}
