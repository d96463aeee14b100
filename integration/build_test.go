package integration

import (
	"os/exec"
	"strings"
	"testing"
)

// TestRunGitWithoutHistory checks that the error for a missing commit names the commit and
// the directory, and explains how to fetch the history.
func TestRunGitWithoutHistory(t *testing.T) {
	const commit = "dfa4a0e"
	clone := t.TempDir()
	if out, err := exec.CommandContext(t.Context(), "git", "init", "-q", clone).CombinedOutput(); err != nil {
		t.Fatalf("git init: %v\n%s", err, out)
	}
	for name, dir := range map[string]string{"clone without the commit": clone, "source archive": t.TempDir()} {
		t.Run(name, func(t *testing.T) {
			_, err := runGit(dir, "show", commit)
			if err == nil {
				t.Fatal("got no error for a missing commit")
			}
			for _, want := range []string{commit, dir, "git fetch --unshallow", "git clone"} {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("error does not contain %q: %v", want, err)
				}
			}
		})
	}
}
