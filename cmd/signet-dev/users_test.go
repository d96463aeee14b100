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

// TestDocumentedUserCommands runs the example from docs/integrate/signet-dev.md, in which the users of the
// web portal in docs/integrate/identity-providers.md log in with Okta.
func TestDocumentedUserCommands(t *testing.T) {
	t.Parallel()
	harness.NeedProgram(t, "curl", "curl")
	page := doctest.Read(t, "docs/integrate/identity-providers.md")
	i := start(t, map[string]string{"SIGNET_DEV_CLIENTS": testutil.TempFile(t, "clients.yaml", page.BlockWith(t, "- id: portal"))})
	commands := doctest.Read(t, "docs/integrate/signet-dev.md").BlockWith(t, "ID_TOKEN=$(")

	for name, c := range map[string]struct{ claims, want string }{
		"as printed":                  {"", `"refresh_token":"sgr_`},
		"another application's token": {`"aud": "0oa1wiki", `, `"error":"invalid_request"`},
	} {
		t.Run(name, func(t *testing.T) {
			script := doctest.Replace(t, "docs/integrate/signet-dev.md", commands, "http://localhost:8080", i.issuer, `"sub"`, c.claims+`"sub"`)
			cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
			var stderr bytes.Buffer
			cmd.Stderr = &stderr

			out, err := cmd.Output()
			if err != nil || !strings.Contains(string(out), c.want) {
				t.Errorf("got %s%s (error %v), want %s", out, &stderr, err, c.want)
			}
		})
	}
}
