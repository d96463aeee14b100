package ledger_test

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"signet/auditor/reconcile"
	"signet/testutil/expect"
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
	if len(got) != 3 {
		t.Fatalf("got %d findings, want 3: %+v", len(got), got)
	}
	if got[0].Digest == "" {
		t.Error("findings[0].Digest is empty")
	}
	expect.Equal(t, "findings[1].ID", got[1].ID, "anchor")
	if want := "1 request now"; !strings.HasPrefix(got[2].Description, want) {
		t.Errorf("findings[2].Description = %q, want it to start with %q", got[2].Description, want)
	}
}

func TestAcceptedGapCoversOnlyWhatItShowed(t *testing.T) {
	t.Parallel()
	type findings = []reconcile.Finding
	// The same 25 signatures, of which a day lists 20, with and without a likely cause.
	caused, uncaused := flood(0, ""), flood(0, "")
	for i := range caused {
		caused[i].Missing = "records of r1"
	}
	listed, counted := uncaused[3], uncaused[24]
	other, export := forged(0, "other"), ofKind(reconcile.Export, "export")
	other.Replica = "another sender"

	for name, c := range map[string]struct {
		before, after findings
		restored      findings // the requests that have records afterward
		want          string
	}{
		"restored":                    {caused, nil, caused, "accepted"},
		"partly restored":             {caused, caused[10:], caused[:10], "accepted"},
		"never restored":              {caused, caused, nil, "accepted"},
		"a listed one remains":        {caused, findings{listed}, caused[4:], "misuse"},
		"a counted one remains":       {caused, findings{counted}, caused[:24], "misuse"},
		"one outside the gap remains": {append(findings{forged(0, "a")}, caused...), findings{forged(0, "a")}, caused, "accepted"},
		"another kind remains":        {append(findings{export}, caused...), findings{export}, caused, "accepted"},

		"no cause, restored":               {uncaused, nil, uncaused, "accepted"},
		"no cause, never restored":         {uncaused, uncaused, nil, "accepted"},
		"no cause, a listed one remains":   {uncaused, findings{listed}, uncaused[4:], "misuse"},
		"no cause, a counted one remains":  {uncaused, findings{counted}, uncaused[:24], "misuse"},
		"no cause, another kind remains":   {append(findings{export}, uncaused...), findings{export}, uncaused, "accepted"},
		"no cause, another sender remains": {append(findings{other}, uncaused...), findings{other}, uncaused, "accepted"},

		"no gap, the records do not match":    {uncaused, uncaused, uncaused, "accepted"},
		"no gap, a counted one is now listed": {uncaused, uncaused[1:], nil, "accepted"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			s.run(c.before...)
			s.acceptFirstDay()

			var ids []string
			for _, f := range c.restored {
				ids = append(ids, f.RequestID)
			}
			s.explain(ids...)
			s.run(c.after...)
			expect.Equal(t, "state with the first ID", states(s.load()), c.want)

			s.acceptFirstDay()
			s.run(c.after...)
			expect.Equal(t, "state with the latest ID", states(s.load()), "accepted")
		})
	}
}
