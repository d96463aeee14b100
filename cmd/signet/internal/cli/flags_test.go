package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestCheckSelectors(t *testing.T) {
	for arg, want := range map[string]string{
		"--ring=":     "--ring is empty: give it a value or omit it",
		"--file=":     "--file is empty: give it a value",
		"--version=0": "--version is 0, but key versions start at 1: give it a version number or omit it",
	} {
		cmd := &cobra.Command{}
		cmd.Flags().String("ring", "", "")
		cmd.Flags().String("file", "", "")
		cmd.Flags().Int("version", 0, "")
		RequireFlags(cmd, "file")
		if err := cmd.ParseFlags([]string{arg}); err != nil {
			t.Fatal(err)
		}
		if err := CheckSelectors(cmd, nil); err == nil || err.Error() != "usage error: "+want {
			t.Errorf("%s: got %v, want the usage error %q", arg, err, want)
		}
	}
}

func TestFlagDoesNotSwallowAnotherFlag(t *testing.T) {
	for line, wantRun := range map[string]bool{
		"revoke --kid --dry-run":           false,
		"revoke --kid --dry-run=true":      false,
		"revoke --kid a --kid --dry-run":   false,
		"revoke --yes --kid --site a":      false,
		"revoke --kid=a --site --dry-run":  false,
		"revoke --kid -- --site --dry-run": false,
		"revoke --kid --help":              false,
		"revoke --kid -y":                  false,
		"revoke -yk --dry-run":             false,
		"revoke file --kid --dry-run":      false,
		"--site --dry-run revoke":          false,
		"create --site --dry-run":          false, // although the command lacks that flag
		"revoke --kid=--dry-run --yes":     true,
		"revoke --kid --dry-runAAAA":       true,
		"revoke --kid -yAAAy --dry-run":    true,
		"revoke --kid -kAAAA --dry-run":    true,
		"revoke --kid - --kid my --kid -é": true,
		"revoke -kk --dry-run":             true,
		"revoke --yes --dry-run":           true,
		"revoke -- --kid --dry-run":        true,
	} {
		ran := false
		cmd := &cobra.Command{Use: "revoke", Args: cobra.ArbitraryArgs, RunE: func(*cobra.Command, []string) error { ran = true; return nil }}
		new(PlanOptions).AddFlags(cmd)
		cmd.Flags().StringArrayP("kid", "k", nil, "")
		root := NewRoot("dev", cmd, &cobra.Command{Use: "create", RunE: cmd.RunE})
		root.PersistentFlags().String("site", "", "")
		var stderr strings.Builder
		code := Run(t.Context(), root, strings.Fields(line), io.Discard, &stderr)

		rejected := code == exitUsage && strings.Contains(stderr.String(), "empty shell variable")
		if ran != wantRun || rejected == wantRun {
			t.Errorf("%s: got ran = %t, exit code %d and %q; want ran = %t", line, ran, code, &stderr, wantRun)
		}
	}
}

func TestRevocationWarnsAboutIgnoredValues(t *testing.T) {
	for line, want := range map[string]string{
		"revoke --ring a --ring=b":          "--ring",
		"revoke --ring a --ring b --ring a": "--ring",
		"revoke -r a -rb":                   "--ring",
		"--config a revoke --config b":      "--config",
		"revoke --ring a --ring a":          "",
		"revoke --kid a --kid b":            "",
		"revoke --reason a --reason b":      "",
		"revoke --yes=false --yes":          "",
		"revoke --ring a -- --ring b":       "",
		"list --config a --config b":        "",
	} {
		t.Run(line, func(t *testing.T) {
			cmd := &cobra.Command{Use: "revoke", Args: cobra.ArbitraryArgs, RunE: func(*cobra.Command, []string) error { return nil }}
			new(PlanOptions).AddFlags(cmd)
			cmd.Flags().StringP("ring", "r", "", "")
			cmd.Flags().String("reason", "", "")
			kids := cmd.Flags().StringSlice("kid", nil, "")
			root := NewRoot("dev", cmd, &cobra.Command{Use: "list", RunE: cmd.RunE})
			root.PersistentFlags().String("config", "", "")
			if want != "" {
				want = "warning: only the last " + want + " is used; run the command again for each of the others\n"
			}

			var stderr strings.Builder
			if code := Run(t.Context(), root, strings.Fields(line), io.Discard, &stderr); code != exitOK || stderr.String() != want {
				t.Errorf("got exit code %d and %q, want 0 and %q", code, &stderr, want)
			}
			if len(*kids) != strings.Count(line, "--kid") {
				t.Errorf("got the kids %q, want each once", *kids)
			}
		})
	}
}
