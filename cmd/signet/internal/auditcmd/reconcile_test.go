package auditcmd

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/admin/auditor/reconcile"
	"signet/cmd/signet/internal/cli"
	"signet/cmd/signet/internal/clitest"
)

// TestFindingsThatWereOnlyCounted: a comparison keeps only the first findings of each kind, so --all must say that there
// were more.
func TestFindingsThatWereOnlyCounted(t *testing.T) {
	t.Parallel()
	result := reconcile.Result{
		Findings: []reconcile.Finding{{Kind: reconcile.Export}, {Kind: reconcile.Export}},
		Summary:  reconcile.Summary{Findings: map[reconcile.Kind]int{reconcile.Export: 5}},
	}
	var out strings.Builder
	printed := cli.NewTable(&out)
	writeComparison(printed, &result, 100, true)
	_ = printed.Flush()
	clitest.WantTexts(t, out.String(), "and 3 more of export, which were only counted")
}

// TestReconcileProgress: the speed of each stage must be computed from its own start. The last report of the hashing
// comes 12 seconds after its first one, with 2100 values: 175 a second. The first report of Vault's log has no speed yet.
func TestReconcileProgress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var printed bytes.Buffer
		report := reconcileProgress(&printed)
		for i := range int64(4) {
			report(reconcile.ReadingRecords, i<<20, 10<<20)
			report(reconcile.Hashing, i*600, 0)
			time.Sleep(3 * time.Second)
			report(reconcile.Hashing, i*600+300, 0)
		}
		time.Sleep(3 * time.Second) // lines come at most every 2 seconds
		report(reconcile.ReadingLog, 1<<20, 10<<20)
		clitest.WantTexts(t, printed.String(), ": 2100 (175 a second)", ": 10 % of 10 MB ...")
		// A speed of 0 would mean that the start of the stage was set anew at the last report.
		if strings.Contains(printed.String(), "(0 a second)") {
			t.Errorf("printed %s", &printed)
		}
	})
}
