package realtest_test

import (
	"os/exec"
	"strings"
	"testing"

	"signet/testutil/realtest"
	"signet/testutil/testenv"
)

// The go command does not document the rule that NoCache relies on.
func TestResultIsNotCached(t *testing.T) {
	realtest.Use(t, "the go command")
	for range 2 {
		cmd := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "./testdata/uncached")
		cmd.Env = testenv.ForBuild("CGO_ENABLED=0")
		out, err := cmd.CombinedOutput()
		if err != nil || !strings.Contains(string(out), "ok") {
			t.Fatalf("got %v, want the test to pass:\n%s", err, out)
		}
		if strings.Contains(string(out), "(cached)") {
			t.Fatalf("the result was cached:\n%s", out)
		}
	}
}
