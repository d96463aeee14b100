package docs_test

import (
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"signet/testutil/doctest"
)

var (
	// envReadPattern matches Go code that reads an environment variable, or that declares
	// one in signet-dev.
	envReadPattern = regexp.MustCompile(`(?:os\.Getenv\(|os\.LookupEnv\(|= variable\{)"(\w+)"`)
	envRowPattern  = regexp.MustCompile("(?m)^\\| `[A-Z][^|]*")
	envNamePattern = regexp.MustCompile(`\w+`)
)

// libraryVariables lists the environment variables that are read by the Go runtime and
// libraries rather than by Signet's own code.
var libraryVariables = []string{"GODEBUG", "GOMEMLIMIT", "HTTPS_PROXY", "HTTP_PROXY", "NO_PROXY"}

// TestEnvironmentVariables checks that docs/configuration.md lists exactly the variables that
// signet and signet-dev read.
func TestEnvironmentVariables(t *testing.T) {
	t.Parallel()
	section := doctest.Read(t, "docs/configuration.md").Section(t, "Environment variables").Text
	documented := envNamePattern.FindAllString(strings.Join(envRowPattern.FindAllString(section, -1), ""), -1)
	used := slices.Concat(variablesInCode(t), libraryVariables)
	for _, name := range used {
		if !slices.Contains(documented, name) {
			t.Errorf("%s is read but not documented", name)
		}
	}
	for _, name := range documented {
		if !slices.Contains(used, name) {
			t.Errorf("%s is documented but never read", name)
		}
	}
}

// variablesInCode returns the names of the environment variables that Signet's source code
// reads. It skips tests and code that is not shipped.
func variablesInCode(t *testing.T) []string {
	t.Helper()
	notShipped := []string{"devstack", "docs", "integration", "testutil"}
	names := map[string]bool{}
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (shouldSkip(name) || slices.Contains(notShipped, name)):
			return fs.SkipDir
		case path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		text, err := fs.ReadFile(tree, name)
		for _, match := range envReadPattern.FindAllSubmatch(text, -1) {
			names[string(match[1])] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return slices.Sorted(maps.Keys(names))
}
