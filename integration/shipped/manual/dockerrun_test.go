package manual

import (
	"context"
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

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
)

// TestDockerRun follows "Run with Docker" in docs/deploy/kubernetes.md. It disables TLS because it
// uses the Vault and Redis services from docker-compose.yml in place of production servers.
func TestDockerRun(t *testing.T) {
	t.Parallel()
	NeedImage(t, signetImage())
	ctx, cancel := context.WithTimeout(t.Context(), ComposeTimeout)
	defer cancel()
	compose := newComposeStack(ctx, t)
	compose.Up(ctx, t, "vault", "redis")
	project := compose.Command[len(compose.Command)-1]
	t.Cleanup(func() {
		// Ignore errors, because a failed test might not have created these resources.
		_ = exec.CommandContext(context.WithoutCancel(ctx), "docker", "rm", "--force", project).Run()
		_ = exec.CommandContext(context.WithoutCancel(ctx), "docker", "volume", "rm", project).Run()
	})

	blocks := dockerBlocks(t, strings.NewReplacer(
		"registry.example.com/signet:"+testutil.Version(t), signetImage(),
		"docker run ", "docker run --pull never --network "+project+"_default ",
		"--name signet", "--name "+project, "exec signet", "exec "+project, "signet-credentials", project,
		"vault init ", "vault init --wait 60s ",
		"127.0.0.1:8080", strings.TrimPrefix(compose.urls[0], "http://"),
		"127.0.0.1:9090", strings.TrimPrefix(compose.opsURLs[0], "http://"),
		"https://vault.example.com", "http://vault", "redis.example.com", "redis",
		"address: {env: VAULT_ADDR}", "address: {env: VAULT_ADDR}\n  insecure: true",
		"password: {env: REDIS_PASSWORD}\n  tls: {}", "insecure: true",
	))
	dir := t.TempDir()
	run := func(script string) (string, error) {
		cmd := exec.CommandContext(ctx, "sh", "-euc", "umask 022\n"+script)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "VAULT_TOKEN=root", "CONFIG="+blocks[0], "VARIABLES="+blocks[1])
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	const saveFiles = `mkdir config; printf %s "$CONFIG" >config/signet.yaml; printf %s "$VARIABLES" >signet.env` + "\n"
	out, err := run(saveFiles + strings.Join(blocks[2:5], ""))
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	harness.Eventually(t, time.Minute, "signet health reports ready", func() bool {
		health, err := run(blocks[5])
		return err == nil && health == "ready\n"
	})
	replica := &harness.Signet{URL: compose.urls[0], OpsURL: compose.opsURLs[0]}
	client := harness.Client{ID: "orders", Secret: regexp.MustCompile(`sgc_[\w-]+`).FindString(out)}
	harness.Eventually(t, time.Minute, "the client gets a token", func() bool {
		resp, err := replica.TryPost("/oauth2/token", client, url.Values{"grant_type": {"client_credentials"}})
		return err == nil && resp.Status == http.StatusOK
	})
	harness.Eventually(t, time.Minute, "the keeper holds its lease in Redis", func() bool {
		return strings.Contains(replica.Ops(t, "/metrics"), "\nsignet_keeper_lease_held 1\n")
	})

	composeLines := strings.Split(string(testutil.ReadFile(t, filepath.Join(testutil.Root(), "docker-compose.yml"))), "\n")
	for line := range strings.SplitSeq(strings.TrimSpace(blocks[6]), "\n") {
		if !slices.Contains(composeLines, "  "+line) {
			t.Errorf("the documented health check has a line that docker-compose.yml lacks: %q", line)
		}
	}
}

// dockerBlocks returns the code blocks in the section "Run with Docker", after applying
// the given replacements.
func dockerBlocks(t *testing.T, replacer *strings.Replacer) (blocks []string) {
	t.Helper()
	for _, block := range doctest.Read(t, "docs/deploy/kubernetes.md").Section(t, "Run with Docker").Blocks() {
		blocks = append(blocks, replacer.Replace(block))
	}
	if len(blocks) != 7 {
		t.Fatalf("got %d code blocks, want 7: two files, four commands and the health check", len(blocks))
	}
	return blocks
}
