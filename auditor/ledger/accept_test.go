package ledger_test

import (
	"cmp"
	"os"
	"slices"
	"testing"

	"signet/auditor/ledger"
	"signet/auditor/reconcile"
)

// The person who accepts an ID must see what it covers, and only an open day can be accepted whole.
func TestReviewIDs(t *testing.T) {
	t.Parallel()
	a, b := forged(0, "a"), forged(0, "b")
	a.Description, b.Description = "about a", "about b"
	a.Foreign, b.Foreign = false, false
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
		want []string // the descriptions of the findings, or nil for an unknown ID
	}{
		"open day":                     {then: stayOpen, want: []string{"about a", "about b"}},
		"finding of an open day":       {then: stayOpen, id: "b", want: []string{"about b"}},
		"closed day":                   {then: closeDay},
		"finding of a closed day":      {then: closeDay, id: "b", want: []string{"about b"}},
		"finding of an unreadable day": {then: damage, id: "b"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			s.run(a, b)
			id := cmp.Or(c.id, s.load()[0].ID)
			c.then(s)
			unknown, reviews := ledger.ReviewIDs(s.dir, s.load(), []string{id})

			var got []string
			for _, r := range reviews {
				for _, f := range r.Findings {
					got = append(got, f.Description)
				}
			}
			if !slices.Equal(got, c.want) || (unknown != nil) != (c.want == nil) {
				t.Errorf("got %q and the unknown IDs %q, want %q", got, unknown, c.want)
			}
		})
	}
}

func TestSoleID(t *testing.T) {
	t.Parallel()
	inGap := forged(0, "a")
	inGap.Missing = "records of r1"
	for name, c := range map[string]struct {
		play func(s *site)
		want string
	}{
		"a request":          {func(s *site) { s.run(forged(0, "a")) }, "a"},
		"a token":            {func(s *site) { s.run(ofKind(reconcile.UnknownToken, "jti:a")) }, "jti:a"},
		"two findings":       {func(s *site) { s.run(forged(0, "a"), forged(0, "b")) }, ""},
		"an earlier finding": {func(s *site) { s.run(forged(0, "a")); s.run(forged(0, "b")) }, ""},
		"in a gap":           {func(s *site) { s.run(inGap) }, ""},
		"inconclusive":       {func(s *site) { s.run(ofKind(reconcile.NotEvaluated, "a")) }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			c.play(s)
			if got := s.load()[0].SoleID(); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
