package page_test

import (
	"strings"
	"testing"
	"time"

	"signet/auditor/reconcile"
	"signet/internal/htmlpage"
	"signet/testutil/expect"
)

func TestIntegrityAgreesWithFindings(t *testing.T) {
	const noEdit, edit = "Not proven: no edit was found", "Not proven: the findings include a record"

	for name, c := range map[string]struct {
		open, accepted reconcile.Kind
		want           string
	}{
		"forged signature":   {open: reconcile.UndeclaredSignature, want: noEdit},
		"missing input":      {open: reconcile.NotEvaluated, want: noEdit},
		"accepted signature": {accepted: reconcile.UndeclaredSignature, want: noEdit},
		"invalid record":     {open: reconcile.BadRecord, want: edit},
		"accepted edit":      {accepted: reconcile.BrokenAnchor, want: edit},
	} {
		t.Run(name, func(t *testing.T) {
			r := reportWithKinds(c.open)
			if c.accepted != "" {
				r = cleanReport()
				r.Comparison.NumAccepted, r.Comparison.AcceptedByActor = 1, []reconcile.Row{{Kind: c.accepted, Count: 1}}
			}
			r.Comparison.Batches, r.Comparison.VerifiedByHead = 2, 2

			answers(t, r)[integrity].want(t, "", c.want)
		})
	}
}

func TestMisuseIsListedFirst(t *testing.T) {
	r := reportWithKinds(reconcile.NotEvaluated, reconcile.Export, reconcile.UndeclaredSignature)
	r.Comparison.TimelineByActor = []reconcile.Row{
		{Kind: reconcile.NotEvaluated, Description: "Row C"},
		{Kind: reconcile.Export, Description: "Row A", First: startTime},
		{Kind: reconcile.UndeclaredSignature, Description: "Row B", First: startTime.Add(time.Minute)},
	}

	_, table, _ := strings.Cut(string(render(t, r)), "Open findings")

	var order string
	for _, row := range strings.Split(table, "Row ")[1:] {
		order += row[:1]
	}
	expect.Equal(t, "order of the rows", order, "ABC")
}

func TestUnlistedRingIsNotMissingFromVaultLog(t *testing.T) {
	r := cleanReport()
	r.Comparison.OtherRings = 1

	got := answers(t, r)[signatures]

	got.want(t, "good", "Vault logged 0 signatures", "1 recorded signature was not compared")
	expect.Equal(t, "claims that Vault logged fewer", strings.Contains(got.text, "fewer"), false)
}

// Someone can sign in the seconds after a replica's last record.
func TestPeriodIncludesFindingAfterLastRecord(t *testing.T) {
	r := reportWithKinds(reconcile.UndeclaredSignature)
	finding := r.Coverage.Replicas[0].To.Add(50 * time.Second)
	r.Coverage.VaultLog.To, r.Comparison.To = finding, finding

	answers(t, r)[period].want(t, "", "to "+htmlpage.Timestamp(finding)+" (")
}
