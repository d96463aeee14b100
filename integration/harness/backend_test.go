package harness

import "testing"

// TestOnlyOnSwitchesToProcesses checks that a run with containers does not skip a test that
// needs processes, and that other tests keep their containers.
func TestOnlyOnSwitchesToProcesses(t *testing.T) {
	t.Setenv("SIGNET_TEST_BACKEND", string(Docker))
	OnlyOn(t, Process, Docker)
	if got := CurrentBackend(t); got != Docker {
		t.Fatalf("a test that accepts containers got the backend %s", got)
	}
	t.Cleanup(func() {
		processTests.Delete(t.Name())
		if t.Skipped() {
			t.Error("the test was skipped")
		}
	})
	OnlyOn(t, Process)
	t.Run("subtest", func(t *testing.T) {
		if got := CurrentBackend(t); got != Process {
			t.Errorf("got the backend %s, want process", got)
		}
	})
}
