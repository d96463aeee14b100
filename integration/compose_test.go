package integration_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/integration"
	"signet/testutil"
)

// composeTimeout bounds the test, excluding cleanup.
const composeTimeout = 5 * time.Minute

// TestCompose starts the services in docker-compose.yml, as "make up" does. A token issued
// by one replica must be active on the other replica, and must be inactive on both after it
// is revoked.
func TestCompose(t *testing.T) {
	t.Parallel()
	integration.OnlyOn(t, integration.Docker)
	ctx, cancel := context.WithTimeout(t.Context(), composeTimeout)
	defer cancel()
	compose := newCompose(ctx, t)
	compose.up(ctx, t)

	client := readDemoClient(t)
	replicas := []*integration.Signet{
		{URL: compose.urls[0], OpsURL: compose.opsURLs[0]},
		{URL: compose.urls[1], OpsURL: compose.opsURLs[1]},
	}
	tokens := make([]string, len(replicas)) // tokens[i] is from replicas[i]
	// Introspection works only once a replica can read the denylist in Redis.
	for i, replica := range replicas {
		integration.Eventually(t, timeUntilDeadline(ctx, t), replica.URL+" issues a token and reads the denylist", func() bool {
			resp, err := replica.TryPost("/oauth2/token", client, url.Values{"grant_type": {"client_credentials"}})
			if err != nil || resp.Status != http.StatusOK {
				return false
			}
			tokens[i] = resp.String(t, "access_token")
			resp, err = replica.TryPost("/oauth2/introspect", client, url.Values{"token": {tokens[i]}})
			return err == nil && resp.Status == http.StatusOK
		})
	}
	// Signet sets Go's memory limit to 80% of the container's 256 MiB.
	const memoryLimit = "\ngo_gc_gomemlimit_bytes 2.14748364e+08\n"
	for i, replica := range replicas {
		if !strings.Contains(replica.Ops(t, "/metrics"), memoryLimit) {
			t.Errorf("replica %d: memory limit is not 80%% of the container's 256 MiB", i+1)
		}
		if !replica.Active(t, client, tokens[1-i]) {
			t.Errorf("a token from replica %d is not active at replica %d", 2-i, i+1)
		}
	}
	replicas[0].Post(t, "/oauth2/revoke", client, url.Values{"token": {tokens[0]}}).Want(t, http.StatusOK)
	for i, replica := range replicas {
		if replica.Active(t, client, tokens[0]) {
			t.Errorf("a revoked token is active at replica %d", i+1)
		}
	}
}

// A compose is a Docker Compose project.
type compose struct {
	command []string // see composeCommand
	env     []string
	// Public and ops URLs of both replicas.
	urls, opsURLs []string
}

// signetImage returns the image that docker-compose.yml runs.
func signetImage() string { return cmp.Or(os.Getenv("SIGNET_IMAGE"), "signet:dev") }

// newCompose returns a project that uses free ports and a random name, so that several
// projects can run concurrently.
func newCompose(ctx context.Context, t *testing.T) *compose {
	t.Helper()
	image := signetImage()
	integration.Need(t, exec.CommandContext(ctx, "docker", "image", "inspect", image).Run() == nil, "the image "+image+" (make images)")
	c := &compose{command: composeCommand(ctx, t, filepath.Join(integration.Root(), "docker-compose.yml")), env: os.Environ()}
	// Every published port must be free, including Vault's, which the test does not use.
	for _, name := range []string{"SIGNET_1_PORT", "SIGNET_2_PORT", "SIGNET_1_OPS_PORT", "SIGNET_2_OPS_PORT", "VAULT_PORT"} {
		addr := integration.FreeAddr(t)
		_, port, err := net.SplitHostPort(addr)
		if err != nil {
			t.Fatal(err)
		}
		c.env = append(c.env, name+"="+port)
		switch {
		case strings.HasSuffix(name, "_OPS_PORT"):
			c.opsURLs = append(c.opsURLs, "http://"+addr)
		case strings.HasPrefix(name, "SIGNET_"):
			c.urls = append(c.urls, "http://"+addr)
		}
	}
	return c
}

// composeCommand returns the docker-compose or docker compose command line for a new project.
func composeCommand(ctx context.Context, t *testing.T, file string) []string {
	t.Helper()
	var command []string
	switch {
	case exec.CommandContext(ctx, "docker-compose", "version").Run() == nil:
		command = []string{"docker-compose"}
	case exec.CommandContext(ctx, "docker", "compose", "version").Run() == nil:
		command = []string{"docker", "compose"}
	default:
		integration.Need(t, false, "docker-compose")
	}
	return append(command, "--file", file, "--project-name", "signet-test-"+strings.ToLower(rand.Text()[:10]))
}

// up starts the given services, or all services if none are given. When the test ends, the
// project is removed along with its volumes and locally built images.
func (c *compose) up(ctx context.Context, t *testing.T, services ...string) {
	t.Helper()
	t.Cleanup(func() {
		// The test's context is already canceled.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		if t.Failed() {
			out, _ := c.run(ctx, "logs", "--no-color")
			t.Logf("the containers' logs:\n%s", out)
		}
		if out, err := c.run(ctx, "down", "--volumes", "--rmi", "local", "--timeout", "5"); err != nil {
			t.Errorf("docker-compose down: %v\n%s", err, out)
		}
	})
	if out, err := c.run(ctx, append([]string{"up", "--detach"}, services...)...); err != nil {
		t.Fatalf("docker-compose up: %v\n%s", err, out)
	}
}

// run runs a Compose subcommand and returns its output.
func (c *compose) run(ctx context.Context, args ...string) (string, error) {
	command := slices.Concat(c.command, args)
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Env = c.env
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// readDemoClient returns the demo client. It takes the secret from a comment in
// clients.yaml, as users do.
func readDemoClient(t *testing.T) integration.Client {
	t.Helper()
	raw := testutil.ReadFile(t, filepath.Join(integration.Root(), "deploy", "compose", "clients.yaml"))
	match := regexp.MustCompile(`client secret +(sgc_\S+)`).FindSubmatch(raw)
	if match == nil {
		t.Fatal("deploy/compose/clients.yaml does not have the demo client's secret in a comment")
	}
	return integration.Client{ID: "demo", Secret: string(match[1])}
}

// timeUntilDeadline returns the time until ctx's deadline.
func timeUntilDeadline(ctx context.Context, t *testing.T) time.Duration {
	t.Helper()
	deadline, ok := ctx.Deadline()
	if !ok {
		t.Fatal("the context has no deadline")
	}
	return time.Until(deadline)
}
