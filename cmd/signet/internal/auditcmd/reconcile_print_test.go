package auditcmd

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"signet/admin/auditor/reconcile"
	"signet/cmd/signet/internal/cli"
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
