package ledger_test

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"signet/admin/auditor/reconcile"
)

func TestRestoredGapIsSummarized(t *testing.T) {
	t.Parallel()
	lost := flood(0, "")
	var ids []string
	for i := range lost {
		lost[i].Missing = "records of r1"
		ids = append(ids, lost[i].RequestID)
	}
	added := lost[0]
	added.RequestID = "added"

	// In want, a dash stands for a finding without an ID.
	full := strings.Join(ids[:20], " ") + " outside export -"
	for name, c := range map[string]struct {
		then func(s *site)
		want string
	}{
		"all have records":          {func(s *site) { s.run() }, "outside export -"},
		"a listed one has none":     {func(s *site) { delete(s.sightings, "0"); s.run() }, full},
		"an unlisted one has none":  {func(s *site) { delete(s.sightings, "24"); s.run() }, full},
		"one is still a finding":    {func(s *site) { delete(s.sightings, "outside"); s.run(forged(0, "outside")) }, "export -"},
		"the next day adds another": {func(s *site) { s.maxDays = 1; s.night(added) }, "outside export - added"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			s.run(slices.Concat(lost, []reconcile.Finding{forged(0, "outside"), ofKind(reconcile.Export, "export")})...)
			s.explain(append([]string{"outside"}, ids...)...)
			s.run()
			c.then(s)

			var got []string
			summarized := false
			for _, f := range s.load()[0].EarlierInBrief() {
				got = append(got, cmp.Or(f.ID, "-"))
				summarized = summarized || strings.HasPrefix(f.Description, "25 requests now have records")
			}
			if strings.Join(got, " ") != c.want || summarized == (c.want == full) {
				t.Errorf("got %s (summarized: %t), want %s", got, summarized, c.want)
			}
		})
	}
}

func TestRestoredGapStillListsItsOtherFindings(t *testing.T) {
	t.Parallel()
	unnamed := forged(0, "")
	unnamed.Log = ""
	lost := []reconcile.Finding{unnamed, ofKind(reconcile.BrokenAnchor, "anchor"), forged(0, "a")}
	for i := range lost {
		lost[i].Missing = "records of r1"
	}

	s := newSite(t)
	s.run(lost...)
	s.explain("anchor", "a")
	s.run()

	got := s.load()[0].EarlierInBrief()
	if len(got) != 3 || got[0].Digest == "" || got[1].ID != "anchor" || !strings.HasPrefix(got[2].Description, "1 request now") {
		t.Errorf("got %+v, want the finding without an ID, the anchor, and a summary of one request", got)
	}
}
