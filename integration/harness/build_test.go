package harness

import "testing"

func TestSkipsWithoutEmbeddedVault(t *testing.T) {
	t.Setenv("SIGNET_DEVSTACK_BIN", "none")
	t.Run("must skip", func(t *testing.T) {
		t.Errorf("got the binary %q, want a skip", devstackBinary(t))
	})
}
