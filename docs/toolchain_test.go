package docs_test

import (
	"io/fs"
	"regexp"
	"strings"
	"testing"
)

// TestToolchain checks that every module and the Dockerfile use the Go version named in
// README.md. An older go command downloads the version named by go.mod's toolchain
// directive or, if there is none, by its go directive. If the modules disagreed, Signet and
// the devstack could be built with different versions.
func TestToolchain(t *testing.T) {
	t.Parallel()
	readme, err := fs.ReadFile(tree, "README.md")
	if err != nil {
		t.Fatal(err)
	}
	match := regexp.MustCompile(`fetches Go (\S+) itself`).FindSubmatch(readme)
	if match == nil {
		t.Fatal("README.md does not mention a Go version")
	}
	want := string(match[1])
	dockerfile, err := fs.ReadFile(tree, "Dockerfile")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(dockerfile), "\nARG GO_VERSION="+want+"\n") {
		t.Errorf("the Dockerfile does not use Go %s", want)
	}
	modules := 0
	err = fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		// The stub modules in devstack/standins are never built on their own.
		isModule := entry != nil && entry.Name() == "go.mod" && !strings.HasPrefix(name, "devstack/standins/")
		if err != nil || !isModule {
			return err
		}
		modules++
		text, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		version := regexp.MustCompile(`(?m)^toolchain go(\S+)$`).FindSubmatch(text)
		if version == nil {
			version = regexp.MustCompile(`(?m)^go (\S+)$`).FindSubmatch(text)
		}
		if version == nil || string(version[1]) != want {
			t.Errorf("%s uses Go %q, want %s", name, version, want)
		}
		return nil
	})
	if err != nil || modules < 2 {
		t.Errorf("found %d modules with error %v, want at least 2 and no error", modules, err)
	}
}
