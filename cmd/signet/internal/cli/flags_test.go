package cli

import (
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
