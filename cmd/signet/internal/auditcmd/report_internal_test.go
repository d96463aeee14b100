package auditcmd

import (
	"testing"

	"signet/admin/auditor/reconcile"
)

// A report that has found an edit must not add that edits would go unnoticed.
func TestMismatchedHeadCountsAsChecked(t *testing.T) {
	for kind, want := range map[reconcile.Kind]bool{reconcile.BrokenAnchor: false, reconcile.BrokenChain: true} {
		t.Run(string(kind), func(t *testing.T) {
			summary := reconcile.Summary{AnchorsUnchecked: 3, Findings: map[reconcile.Kind]int{kind: 1}}
			if got := comparisonForReport(&reconcile.Result{Summary: summary}).NoAnchorChecked; got != want {
				t.Errorf("got NoAnchorChecked %t, want %t", got, want)
			}
		})
	}
}
