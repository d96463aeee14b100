package auditcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"signet/auditor/vaultlog/vaultlogtest"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

// newAuditHost returns a collector whose replica has just signed, and whose Vault logs each hash.
func newAuditHost(t *testing.T) *collector {
	t.Helper()
	c := newCollector(t, 0)
	c.now = time.Now().UTC()
	c.issue(1)
	dir := c.now.Format("logs/recent/20060102/")
	c.must(os.MkdirAll(dir, 0o700))
	c.writeFile(dir+"signet.host", c.records.Text())

	var mu sync.Mutex
	vault := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		var in struct{ Input string }
		_ = json.NewDecoder(r.Body).Decode(&in) // the token's lookup has no body
		hash := c.log.Hash(in.Input)

		if r.URL.Path == "/v1/sys/audit-hash/file" {
			err := c.log.Request(vaultlogtest.Request{Time: c.now, Path: "sys/audit-hash/file", Data: fmt.Appendf(nil, `{"input":%q}`, hash)})
			if err := errors.Join(err, os.WriteFile(dir+"vault.active", c.vaultLog.Bytes(), 0o600)); err != nil {
				t.Error(err)
			}
		}

		clitest.Respond(http.StatusOK, fmt.Sprintf(`{"data":{"ttl":0,"hash":%q}}`, hash))(w, r)
	}))
	t.Cleanup(vault.Close)

	c.configure(regexp.MustCompile(`https://127\S+`).FindString(string(testutil.ReadFile(t, "signet.yaml"))), vault.URL+"\n  insecure: true")
	c.writeFile("token", "hvs.auditor")
	c.appendTo("signet.yaml", "  vault: {auth: {method: token_file, token_file: token}}\n")
	return c
}

func TestCheck(t *testing.T) {
	without := func(settings ...string) func(*collector) {
		return func(c *collector) {
			for _, name := range settings {
				c.configure("  "+name+": ", "  # ")
			}
		}
	}

	for name, tc := range map[string]struct {
		change func(*collector)
		code   int
		want   string
	}{
		"working setup":         {without(), clitest.ExitOK, "arrive from signet-1\n"},
		"without since":         {without("since"), clitest.ExitOK, "arrives in logs/recent/"},
		"without results":       {without("results"), clitest.ExitFailed, "auditor.results is not set"},
		"job with a token":      {func(c *collector) { without("vault")(c); c.t.Setenv("VAULT_TOKEN", "hvs.job") }, clitest.ExitOK, "arrives in"},
		"token hides the login": {func(c *collector) { c.t.Setenv("VAULT_TOKEN", "hvs.mine") }, clitest.ExitFailed, "was not tried"},
		"no login":              {without("vault"), clitest.ExitFailed, "auditor.vault.auth is not set"},
		"no pattern":            {without("records"), clitest.ExitUsage, "set auditor.vault_log and auditor.records"},
		"no Vault pattern":      {without("vault_log"), clitest.ExitUsage, "set auditor.vault_log and auditor.records"},
		"mistyped year":         {func(c *collector) { c.configure("2026-03-01", "2926-03-01") }, clitest.ExitUsage, "auditor.since is 2926"},
		"mistyped pattern":      {func(c *collector) { c.configure("signet.*", "signet-*") }, clitest.ExitFailed, "check auditor.records"},
		"wrong device":          {func(c *collector) { c.appendTo("signet.yaml", "  audit_device: spare\n") }, clitest.ExitFailed, "auditor.vault_log"},
		"results are a file":    {func(c *collector) { c.configure("results: results", "results: token") }, clitest.ExitFailed, "auditor.results: cannot write"},
		"UTF-16 accept file":    {func(c *collector) { c.writeFile("accepted", "\xff\xfe#\x00") }, clitest.ExitFailed, "invalid UTF-8"},
		"unlisted replica":      {func(c *collector) { c.appendTo("signet.yaml", "  replicas: [app1]\n") }, clitest.ExitFailed, "from signet-1, which auditor.replicas"},
		"unknown ring":          {func(c *collector) { c.configure("name: es", "name: other") }, clitest.ExitFailed, "the records use es"},
		"no configuration":      {func(c *collector) { c.must(os.Remove("signet.yaml")) }, clitest.ExitFailed, "docs/audit/hosts.md"},
		// Unlike a mode, a loop also keeps root out.
		"unreadable directory": {func(c *collector) {
			c.configure("logs/*/%Y%m%d/vault", "log*/*/%Y%m%d/vault")
			c.must(os.Symlink("log-loop", "log-loop"))
		}, clitest.ExitFailed, "log-loop"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newAuditHost(t)
			tc.change(c)

			out := c.audit(tc.code, "check --config signet.yaml --wait 0s")
			clitest.WantContains(t, out, tc.want)
			wantAbsent(t, out, "signet init")
			if _, err := os.Stat("results"); err == nil {
				t.Error("the check created auditor.results")
			}
		})
	}
}

// Vault Community logs Signet's requests in the root namespace, where the job would not look.
func TestCheckWarnsOfIgnoredNamespace(t *testing.T) {
	const warning = "warning: Vault's audit log has Signet's signing requests in the root namespace"
	c := newAuditHost(t)
	wantAbsent(t, c.audit(clitest.ExitOK, "check --config signet.yaml --wait 0s"), warning)

	c.configure("  insecure: true", "  insecure: true\n  namespace: org/team")

	clitest.WantContains(t, c.audit(clitest.ExitOK, "check --config signet.yaml --wait 0s"), warning)
}

func TestCheckWaitsForLateLines(t *testing.T) {
	for name, c := range map[string]struct {
		arrival, readTime time.Duration
		found             bool
	}{
		"in time":   {arrival: 50 * time.Second, found: true},
		"too late":  {arrival: 2 * time.Minute},
		"slow read": {arrival: time.Second, readTime: 5 * time.Minute, found: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cmd, start := &cobra.Command{}, time.Now()
				cmd.SetContext(t.Context())
				cmd.SetErr(&strings.Builder{})

				_, err := await(cmd, "a log", time.Minute, func(context.Context) (_ string, err error) {
					if time.Since(start) < c.arrival {
						err = os.ErrNotExist
					}
					time.Sleep(c.readTime) // advances the fake clock
					return "", err
				})

				needlessWait := time.Since(start) > c.arrival+2*c.readTime+time.Second
				if (err == nil) != c.found || needlessWait {
					t.Errorf("got %v after %s", err, time.Since(start))
				}
			})
		})
	}
}
