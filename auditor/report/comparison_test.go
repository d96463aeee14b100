package report_test

import (
	"testing"
	"time"

	"signet/auditor/reconcile"
	"signet/auditor/report"
)

// Each of a replica's two chains can have valid hashes, so only reconciliation shows the break.
func TestComparisonCanBreakTheChain(t *testing.T) {
	for kind, want := range map[reconcile.Kind]bool{reconcile.BrokenChain: true, reconcile.UndeclaredSignature: false} {
		t.Run(string(kind), func(t *testing.T) {
			var r report.Report
			r.SetComparison(report.Comparison{Findings: map[reconcile.Kind]int{kind: 1}})
			if broken := r.Summary.Chain == report.ChainBroken; broken != want {
				t.Errorf("got the chain %q, want broken to be %t", r.Summary.Chain, want)
			}
		})
	}
}

func TestInconclusiveComparisonGivesItsReason(t *testing.T) {
	const reason = "records of r1 are missing"
	result := reconcile.Result{
		Findings: []reconcile.Finding{{Kind: reconcile.NotEvaluated, Message: reason}},
		Summary:  reconcile.Summary{Verdict: reconcile.Inconclusive},
	}
	if got := report.NewComparison(&result, time.Time{}).Reason; got != reason {
		t.Errorf("got %q, want %q", got, reason)
	}
}
