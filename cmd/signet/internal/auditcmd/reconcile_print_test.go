package auditcmd

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"signet/auditor/reconcile"
	"signet/auditor/report"
	"signet/cmd/signet/internal/cli"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/expect"
)

// writes keeps each call's bytes apart.
type writes []string

func (w *writes) Write(b []byte) (int, error) {
	*w = append(*w, string(b))
	return len(b), nil
}

func TestComparisonIsStreamedAsJSON(t *testing.T) {
	result := &reconcile.Result{
		Findings: slices.Repeat([]reconcile.Finding{{Item: new(0), Path: "<&>\u2028\x00é"}}, 1000),
		Accepted: []reconcile.Finding{},
		Summary:  reconcile.Summary{Findings: map[reconcile.Kind]int{"b": 1, "c": 2, "a": 3}},
	}
	var want strings.Builder
	if err := cli.EncodeJSON(&want, result); err != nil {
		t.Fatal(err)
	}
	var got writes
	var cmd cobra.Command
	cmd.SetOut(&got)
	if err := showComparison(&cmd, cli.FormatJSON, result, false, false); err != nil {
		t.Fatal(err)
	}
	if same := strings.Join(got, "") == want.String(); !same || len(got) < 10 {
		t.Errorf("got %d writes (same as EncodeJSON: %t), want the same text in many", len(got), same)
	}
	result.Findings[0].Log = "\xff.log:1"
	if err := showComparison(&cmd, cli.FormatJSON, result, false, false); err != nil {
		t.Errorf("a file name that is not UTF-8: %v", err)
	}
}

func TestOutputCountsHeads(t *testing.T) {
	result := &reconcile.Result{Summary: reconcile.Summary{Batches: 7, VerifiedByHead: 4, WithoutHead: 2}}
	var text strings.Builder
	table := cli.NewTable(&text)
	writeComparison(table, result, true, false)
	if err := table.Flush(); err != nil {
		t.Fatal(err)
	}
	clitest.WantContains(t, text.String(), "verified by a head (record hash) in Vault's log: 4 of 7")
	for _, v := range []any{result, report.NewComparison(result, time.Time{})} {
		text.Reset()
		if err := cli.EncodeJSON(&text, v); err != nil {
			t.Fatal(err)
		}
		clitest.WantContains(t, text.String(), `"batches": 7`, `"verified_by_head": 4`, `"without_head": 2`)
	}
}

func TestSummaryLineCountsTokensWithoutOutcome(t *testing.T) {
	r := &report.Report{Summary: report.Summary{TokensWithoutOutcome: 20}}
	var out strings.Builder
	var cmd cobra.Command
	cmd.SetOut(&out)
	cmd.SetErr(&out)

	printCounts(&cmd, "report.html", r)

	clitest.WantContains(t, out.String(), "0 tokens (and 20 that may have been issued)")
}

func TestReconcileNamesTheAcceptCommandIfResultsAreKept(t *testing.T) {
	for name, c := range map[string]struct {
		settings string
		want     bool
	}{
		"no results":      {"{accept: accepted}", false},
		"only results":    {"{results: results}", true},
		"the nightly job": {"{results: results, accept: accepted, since: 2026-03-01T00:00:00Z}", true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newAuditFixture(t, unhashedLog)
			f.writeFile("signet.yaml", string(testutil.ReadFile(t, "signet.yaml"))+"auditor: "+c.settings+"\n")
			f.signUnrecorded("forged")

			stdout, _ := f.reconcile(clitest.ExitFound)

			clitest.WantContains(t, stdout, "add its ID to the --accept file")
			expect.Equal(t, "names the command", strings.Contains(stdout, "signet audit accept"), c.want)
		})
	}
}
