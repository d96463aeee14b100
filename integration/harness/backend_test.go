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
		switched.Delete(t.Name())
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

// CI uses processes, so it would otherwise skip the tests of the images unnoticed.
func TestStrictRunSwitchesToContainers(t *testing.T) {
	t.Setenv("SIGNET_TEST_BACKEND", string(Process))
	OnlyOn(t, Process) // skips under -short, which a strict run forbids
	t.Setenv("SIGNET_TEST_STRICT", "1")
	t.Cleanup(func() {
		switched.Delete(t.Name())
		if t.Skipped() {
			t.Error("the test was skipped")
		}
	})

	OnlyOn(t, Docker)

	if got := CurrentBackend(t); got != Docker {
		t.Errorf("got the backend %s, want docker", got)
	}
}
