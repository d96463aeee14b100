package main

import (
	"bytes"
	"os/exec"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
)

// TestDocumentedUserCommands runs the example from docs/testing.md, in which the users of the
// web portal in docs/users.md log in with Okta.
func TestDocumentedUserCommands(t *testing.T) {
	t.Parallel()
	harness.NeedProgram(t, "curl", "curl")
	page := doctest.Read(t, "docs/users.md")
	i := start(t, map[string]string{"SIGNET_DEV_CLIENTS": testutil.TempFile(t, "clients.yaml", page.BlockWith(t, "- id: portal"))})
	commands := doctest.Read(t, "docs/testing.md").BlockWith(t, "ID_TOKEN=$(")
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", strings.ReplaceAll(commands, "http://localhost:8080", i.issuer))
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil || !strings.Contains(string(out), `"refresh_token":"sgr_`) {
		t.Errorf("%v: %s%s", err, out, &stderr)
	}
}
