package cli

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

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

func TestEmptyOrSecondValueIsUsageError(t *testing.T) {
	const several = " has several values, but takes only one"
	for line, want := range map[string]string{
		"revoke --ring=":          "--ring is empty: give it a value or omit it",
		"revoke --ring a --ring=": "--ring is empty: give it a value or omit it",
		"revoke --file=":          "--file is empty: give it a value",
		"--config= revoke":        "--config is empty: give it a value or omit it",
		"revoke --log a --log=":   "--log is empty: give it a value or omit it",
		"revoke --kid a --kid=":   "--kid is empty: give it a value or omit it",
		"revoke --kid a,,b":       "--kid has an empty item: check for an empty shell variable",
		"revoke --kid a,":         "--kid has an empty item: check for an empty shell variable",
		"revoke --version 0":      "--version is 0, but key versions start at 1: give it a version number or omit it",
		"revoke --version 00":     "--version is 0, but key versions start at 1: give it a version number or omit it",

		"revoke --ring a --ring=b":          "--ring" + several,
		"revoke --ring a --ring b --ring a": "--ring" + several,
		"revoke -r a -rb":                   "--ring" + several,
		"--config a revoke --config b":      "--config" + several,
		"revoke --dry-run --dry-run=false":  "--dry-run" + several,

		"revoke --ring a --ring a":   "",
		"revoke --yes --yes=true":    "",
		"revoke --kid a --kid b,c":   "",
		"revoke --log a,,b --log c":  "", // a file name, not a list
		"revoke --limit 0":           "",
		"revoke --reason=":           "", // selects nothing, so it must not stop a revocation
		"revoke --ring a -- --ring=": "",
		"__complete revoke --ring=":  "",
	} {
		t.Run(line, func(t *testing.T) {
			ran := false
			cmd := &cobra.Command{Use: "revoke", Args: cobra.ArbitraryArgs, RunE: func(*cobra.Command, []string) error { ran = true; return nil }}
			new(PlanOptions).AddFlags(cmd)
			flags := cmd.Flags()
			flags.StringP("ring", "r", "", "")
			flags.StringSlice("kid", nil, "")
			flags.StringArray("log", nil, "")
			flags.Int("version", 0, "")
			flags.Int("limit", 10, "")
			flags.String("reason", "", "")
			if strings.Contains(line, "--file") {
				flags.String("file", "", "")
				RequireFlags(cmd, "file")
			}
			root := NewRoot("dev", cmd)
			root.PersistentFlags().String("config", "", "")

			var stderr strings.Builder
			code := Run(t.Context(), root, strings.Fields(line), io.Discard, &stderr)

			if want == "" {
				if code != exitOK {
					t.Errorf("got exit code %d and %q, want 0", code, &stderr)
				}
				return
			}
			if want = "signet: usage error: " + want + "\n"; ran || code != exitUsage || stderr.String() != want {
				t.Errorf("got ran = %t, exit code %d and %q; want only the usage error %q", ran, code, &stderr, want)
			}
		})
	}
}
