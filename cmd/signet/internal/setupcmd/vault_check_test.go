package setupcmd

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"signet/admin/vaultcheck"
	"signet/cmd/signet/internal/cli"
	"signet/cmd/signet/internal/clitest"
)

// TestEndingSecretID looks for secret ids that end within a week.
func TestEndingSecretID(t *testing.T) {
	const week = 7 * 24 * time.Hour
	now := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	for ends, want := range map[time.Time]int{{}: 0, now.Add(week): 0, now.Add(week - time.Second): 1, now.Add(-time.Hour): 1} {
		if got := endingSecretID("vault.auth", "signet vault secret-id new", ends, now); len(got) != want {
			t.Errorf("ends at %v: %v, want %d notes", ends, got, want)
		}
	}
}

// TestNoFindingsIsAList prints a report without findings as JSON. The JSON must have an empty list,
// and not null.
func TestNoFindingsIsAList(t *testing.T) {
	var out strings.Builder
	var cmd cobra.Command
	cmd.SetOut(&out)
	if err := printFindings(&cmd, vaultcheck.Report{Passed: 2}, cli.FormatJSON); err != nil {
		t.Error(err)
	}
	clitest.WantTexts(t, out.String(), `"findings": []`)
}
