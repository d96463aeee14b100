package docs_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"signet/internal/envvar"
	"signet/testutil/doctest"
)

// libraryVariables lists the environment variables that are read by the Go runtime and
// libraries rather than by Signet's own code.
var libraryVariables = []string{"GODEBUG", "GOMEMLIMIT", "HTTPS_PROXY", "HTTP_PROXY", "NO_PROXY"}

// TestEnvironmentVariables checks that docs/reference/signet-yaml.md lists exactly the variables that
// signet reads. A test in cmd/signet-dev does the same for that program.
func TestEnvironmentVariables(t *testing.T) {
	t.Parallel()
	section := doctest.Read(t, "docs/reference/signet-yaml.md").Section(t, "Environment variables").Text
	firstCells := regexp.MustCompile("(?m)^\\| `[A-Z][^|]*").FindAllString(section, -1)
	documented := regexp.MustCompile(`\w+`).FindAllString(strings.Join(firstCells, ""), -1)
	documented = slices.DeleteFunc(documented, func(name string) bool { return strings.HasPrefix(name, "SIGNET_DEV_") })
	read := slices.Clone(libraryVariables)
	for _, name := range envvar.All {
		read = append(read, string(name))
	}
	slices.Sort(documented)
	slices.Sort(read)
	if !slices.Equal(documented, read) {
		t.Errorf("the manual lists %q, want %q", documented, read)
	}
}
