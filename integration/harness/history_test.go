package harness

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestRunGitWithoutHistory checks that the error for a missing commit names the commit and
// the directory, and explains how to fetch the history.
func TestRunGitWithoutHistory(t *testing.T) {
	NeedProgram(t, "git", "git")
	commit := FirstRelease.Commit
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

func TestReleaseToolchain(t *testing.T) {
	for goMod, want := range map[string]string{
		"module signet\n\ngo 1.26.4\n":                        "go1.26.4",
		"module signet\n\ngo 1.26.4\n\ntoolchain go1.26.11\n": "go1.26.11",
	} {
		if got := releaseToolchain(goMod); got != want {
			t.Errorf("%q: got %s, want %s", goMod, got, want)
		}
	}
}

func TestFindCompiler(t *testing.T) {
	t.Setenv("GOROOT", "/newer")
	install := func(goVersion string) (dir string) {
		dir = t.TempDir()
		script := "#!/bin/sh\n[ \"$GOROOT$GOTOOLCHAIN\" = local ] && echo " + goVersion + "\n"
		if err := os.WriteFile(filepath.Join(dir, "go"), []byte(script), 0o700); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	newer, installed := install("go1.27.3"), install("go1.26.8 X:nodwarf5")
	for _, c := range []struct{ path, wantProgram, wantToolchain string }{
		{newer + ":" + t.TempDir() + ":" + installed, filepath.Join(installed, "go"), "local"},
		{newer, "go", "go1.26.11"},
	} {
		got := findCompiler(t.Context(), "go1.26.11", c.path)
		if got.program != c.wantProgram || got.env[len(got.env)-1] != "GOTOOLCHAIN="+c.wantToolchain {
			t.Errorf("PATH=%s: got %+v, want %s with toolchain %s", c.path, got, c.wantProgram, c.wantToolchain)
		}
	}
}
