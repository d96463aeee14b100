package manual

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
)

// TestScrapeExample runs Prometheus with the manual's configuration and query.
func TestScrapeExample(t *testing.T) {
	t.Parallel()
	prometheus, promtool := harness.NeedProgram(t, "prometheus", "prometheus"), harness.NeedProgram(t, "prometheus", "promtool")
	stack := harness.New(t, &harness.Options{Replicas: 2, RetryOn503: true})
	stack.Signet(0).ClientCredentials(t, stack.Demo)
	stack.Signet(1).ClientCredentials(t, stack.Demo)

	dir, address := t.TempDir(), harness.FreeAddr(t)
	page := doctest.Read(t, "docs/reference/metrics.md")
	testutil.WriteIn(t, dir, "alerts.yaml", testutil.ReadFile(t, filepath.Join(testutil.Root(), "deploy/prometheus/alerts.yaml")))
	config := testutil.WriteIn(t, dir, "prometheus.yml", doctest.Read(t, "docs/deploy/production.md").BlockWith(t, "scrape_configs", "15s", "2s",
		"signet-0.example.com:9090", strings.TrimPrefix(stack.Signet(0).OpsURL, "http://"),
		"signet-1.example.com:9090", strings.TrimPrefix(stack.Signet(1).OpsURL, "http://")))
	child := harness.StartChild(t, "prometheus", prometheus,
		"--config.file", config, "--storage.tsdb.path", filepath.Join(dir, "data"), "--web.listen-address", address)
	for query, want := range map[string]string{
		`sum by (job, namespace) (signet_redis_up)`:    `{job="signet", namespace="production"} => 2 `,
		`sum by (client) (signet_client_tokens_total)`: `{client="demo"} => 2 `,
		page.BlockWith(t, "topk"):                      `{client="demo"} =>`,
	} {
		harness.Eventually(t, time.Minute, query+" returns "+want, func() bool {
			if child.Exited() {
				t.Fatalf("Prometheus exited:\n%s", child.Log())
			}
			out, err := exec.CommandContext(t.Context(), promtool, "query", "instant", "http://"+address, query).Output()
			return err == nil && strings.Contains(string(out), want)
		})
	}
}
