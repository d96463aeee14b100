package manual

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
)

// TestCompose starts the services in docker-compose.yml, as "make up" does. A token issued
// by one replica must be active on the other replica, and must be inactive on both after it
// is revoked.
func TestCompose(t *testing.T) {
	t.Parallel()
	NeedImage(t, signetImage())
	ctx, cancel := context.WithTimeout(t.Context(), ComposeTimeout)
	defer cancel()
	compose := newComposeStack(ctx, t)
	compose.Up(ctx, t)

	client := readDemoClient(t)
	replicas := []*harness.Signet{
		{URL: compose.urls[0], OpsURL: compose.opsURLs[0]},
		{URL: compose.urls[1], OpsURL: compose.opsURLs[1]},
	}
	tokens := make([]string, len(replicas)) // tokens[i] is from replicas[i]
	// Introspection works only once a replica can read the denylist in Redis.
	for i, replica := range replicas {
		harness.Eventually(t, timeUntilDeadline(ctx, t), replica.URL+" issues a token and reads the denylist", func() bool {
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
		if iss := harness.Claims(t, tokens[i])["iss"]; iss != compose.urls[0] {
			t.Errorf("replica %d: got iss %v, want the first replica's published URL, %s", i+1, iss, compose.urls[0])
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

	// Vault's audit log must reach back to the setup, and agree with the records of both replicas.
	out := compose.shell(t, `. deploy/compose/env
signet audit reconcile --vault-log "$SIGNET_VAULT_LOG" --replicas signet-1,signet-2 || echo "exit code $?"`)
	if strings.Contains(out, "exit code") {
		t.Errorf("reconcile failed:\n%s", out)
	}
	if !strings.Contains(out, "created the key signet-es256") {
		t.Errorf("the audit log begins after the setup:\n%s", out)
	}
}

// signetImage returns the image that docker-compose.yml runs.
func signetImage() string { return cmp.Or(os.Getenv("SIGNET_IMAGE"), "signet:dev") }

// A composeStack is a project that runs docker-compose.yml.
type composeStack struct {
	*Compose

	urls, opsURLs []string // public and ops URLs of both replicas
}

// newComposeStack returns a project that uses free ports.
func newComposeStack(ctx context.Context, t *testing.T) *composeStack {
	t.Helper()
	c := &composeStack{Compose: NewCompose(ctx, t, filepath.Join(testutil.Root(), "docker-compose.yml"))}
	for _, name := range []string{"SIGNET_1_PORT", "SIGNET_2_PORT", "SIGNET_1_OPS_PORT", "SIGNET_2_OPS_PORT", "VAULT_PORT"} {
		addr := harness.FreeAddr(t)
		_, port, err := net.SplitHostPort(addr)
		if err != nil {
			t.Fatal(err)
		}
		c.Env = append(c.Env, name+"="+port)
		switch {
		case strings.HasSuffix(name, "_OPS_PORT"):
			c.opsURLs = append(c.opsURLs, "http://"+addr)
		case strings.HasPrefix(name, "SIGNET_"):
			c.urls = append(c.urls, "http://"+addr)
		}
	}
	return c
}

// shell runs commands in the checkout's root, where the scripts in deploy then use this project.
func (c *composeStack) shell(t *testing.T, commands string) string {
	t.Helper()
	// The scripts split COMPOSE at spaces, so it must not have the file's path.
	program := c.Command[:slices.Index(c.Command, "--file")]
	return RunShell(t, testutil.Root(), commands, slices.Concat(c.Env, []string{
		"COMPOSE=" + strings.Join(program, " "),
		"COMPOSE_FILE=docker-compose.yml",
		"SIGNET_IMAGE=" + signetImage(), // so that `make up` never builds
		"COMPOSE_PROJECT_NAME=" + c.Command[len(c.Command)-1],
	})...)
}

// readDemoClient returns the demo client. It takes the secret from a comment in
// clients.yaml, as users do.
func readDemoClient(t *testing.T) harness.Client {
	t.Helper()
	raw := testutil.ReadFile(t, filepath.Join(testutil.Root(), "deploy", "compose", "clients.yaml"))
	match := regexp.MustCompile(`client secret +(sgc_\S+)`).FindSubmatch(raw)
	if match == nil {
		t.Fatal("deploy/compose/clients.yaml does not have the demo client's secret in a comment")
	}
	return harness.Client{ID: "demo", Secret: string(match[1])}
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
