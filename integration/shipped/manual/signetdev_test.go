package manual

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
)

// TestSignetDevWithDockerRun starts signet-dev with each `docker run` command in the
// manual, and checks that the accompanying example requests succeed.
func TestSignetDevWithDockerRun(t *testing.T) {
	t.Parallel()
	image := cmp.Or(os.Getenv("SIGNET_TEST_DEV_IMAGE"), SignetDevImage)
	NeedImage(t, image)
	page := doctest.Read(t, "docs/integrate/signet-dev.md")
	for _, c := range []struct{ section, requests, want string }{
		{section: "Run the container image", requests: "grant_type=client_credentials", want: `"access_token":"ey`},
		{section: "Imitate an identity provider", requests: "ID_TOKEN=$(", want: `"refresh_token":"sgr_`},
	} {
		t.Run(c.section, func(t *testing.T) {
			port := testutil.FreePort(t)
			name, url := "signet-dev-manual-"+port, "http://127.0.0.1:"+port
			term := newTerminal(t, t.TempDir())
			clients := testutil.WriteIn(t, term.dir, "clients.yaml", doctest.Read(t, "docs/integrate/identity-providers.md").Code(t, "1. Register the identity provider", 0))
			if err := os.Chmod(clients, 0o644); err != nil { // readable by the container's user
				t.Fatal(err)
			}
			t.Cleanup(func() {
				// This fails only if the container never started.
				_ = exec.CommandContext(context.WithoutCancel(t.Context()), "docker", "rm", "-f", name).Run()
			})

			run := page.Section(t, c.section).BlockWith(t, "docker run", "docker run", "docker run -d --name "+name, "127.0.0.1:8080:", "127.0.0.1:"+port+":")
			term.run(t, strings.ReplaceAll(run, DocumentedSignetDevImage, image))
			harness.Eventually(t, time.Minute, "signet-dev is ready", func() bool {
				return strings.Contains(term.run(t, "docker logs "+name), "signet-dev is ready")
			})
			if out := term.run(t, page.BlockWith(t, c.requests, "http://localhost:8080", url)); !strings.Contains(out, c.want) {
				t.Errorf("got %s, want a response containing %s", out, c.want)
			}
		})
	}
}
