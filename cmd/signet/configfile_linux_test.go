package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"signet/cmd/signet/internal/cli"
	"signet/cmd/signet/internal/clitest"
)

// TestFindsInstalledConfig checks that there is no note without a terminal.
func TestNotesHiddenConfigOnTerminal(t *testing.T) {
	t.Parallel()
	files := map[string]string{"signet.yaml": clitest.ValidConfig, "clients.yaml": "clients: [{id: a}]\n"}
	configured, empty, linked := clitest.NewDir(t, files), t.TempDir(), t.TempDir()
	if err := os.Symlink(cli.InstalledConfig, filepath.Join(linked, cli.LocalConfig)); err != nil {
		t.Fatal(err)
	}

	for name, c := range map[string]struct {
		installed, dir, args string
		want                 bool
	}{
		"both files":         {configured, configured, "client show a", true},
		"multi-site command": {configured, configured, "sessions revoke --yes --sid x", true},
		"--config":           {configured, configured, "client show a --config signet.yaml", false},
		"--file":             {configured, configured, "client secret b --file clients.yaml", false},
		"no configuration":   {configured, configured, "version", false},
		"only local":         {empty, configured, "client show a", false},
		"only installed":     {configured, empty, "client show a", false},
		"in /etc/signet":     {configured, "/etc/signet", "client show a", false},
		"symlink":            {configured, linked, "client show a", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cmd := commandWithInstalled(t, c.installed, c.dir, c.args)
			user, program := clitest.OpenTerminal(t)
			cmd.Stderr = program
			err := cmd.Run()
			_ = program.Close()

			stderr, _ := io.ReadAll(user) // ends with EIO
			const note = "note: ./signet.yaml takes precedence over /etc/signet/signet.yaml"
			if got := strings.HasPrefix(string(stderr), note); got != c.want {
				t.Errorf("begins with the note: got %t, want %t (error: %v)\n%s", got, c.want, err, stderr)
			}
		})
	}
}
