package service_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/redistest"
)

// TestCheckRemedies makes items of `signet check` fail, and applies the printed remedies. The
// steps share one deployment. Package integration/core/redis covers the items about Redis.
func TestCheckRemedies(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process, harness.Docker)
	stack := harness.New(t, &harness.Options{Clients: "  - {id: reader, tokens_per_minute: 0}\n"})
	config, admin := stack.Config(0), harness.Command{VaultToken: stack.Vault.RootToken}
	certificate := redistest.Certificates(t)
	flags := []string{"--config", config, "--ca-cert", certificate.CA}
	edit := func(path string, oldnew ...string) {
		t.Helper()
		testutil.WriteFile(t, path, doctest.Replace(t, path, string(testutil.ReadFile(t, path)), oldnew...))
	}
	// fix passes apply the first text that the item's details have in backquotes.
	fix := func(item, wantRemedy string, apply func(quoted string)) {
		t.Helper()
		code, details := admin.AwaitCheck(t, item, "to_do", flags...)
		if code != 3 || !strings.Contains(details, wantRemedy) {
			t.Fatalf("%s: got exit code %d and %q, want 3 and %q", item, code, details, wantRemedy)
		}
		apply(strings.Split(details+"`", "`")[1])
		admin.AwaitCheck(t, item, "ok", flags...)
	}
	bin := t.TempDir()
	harness.InstallVaultCommand(t, bin)
	if err := os.Symlink(stack.Binary, filepath.Join(bin, "signet")); err != nil {
		t.Fatal(err)
	}
	run := func(command string) {
		t.Helper()
		env := []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "VAULT_ADDR=http://" + stack.VaultLink.Addr}
		harness.Command{Program: "sh", VaultToken: admin.VaultToken, Env: env}.Run(t, "-c", command).Want(t, 0)
	}
	restart := func(string) { stack.Restart(t, stack.Signet(0)) }

	fix("token-limits", "2 clients have no limit", func(setting string) {
		edit(config, "clients:", strings.Replace(setting, "N", "600", 1)+"\nclients:")
	})
	clients := filepath.Join(filepath.Dir(config), "clients.yaml")
	edit(clients, "id: demo\n", "id: demo\n    tokens_per_minute: 0\n")
	fix("token-limits", "set tokens_per_minute", func(string) { edit(clients, "tokens_per_minute: 0", "tokens_per_minute: 600") })
	fix("config", "set publish_delay to 15m", func(string) {
		edit(config, "publish_delay: 5s", "publish_delay: 15m", "rotation_period: 24h", "rotation_period: 2160h")
	})
	// Only the audit job has the auditor's credentials.
	edit(config, "rings:", "auditor: {vault: {auth: {method: approle, role_id: {env: UNSET_ROLE_ID}, secret_id: {file: missing}}}}\nrings:")
	harness.Command{}.AwaitCheck(t, "config vault", "ok", flags...)
	fix("replica", "restart the replica", restart)
	fix("keeper", "a replica with a keeper section", func(string) {
		edit(config, "rings:", "keeper: {vault: {auth: {method: approle, role_id: {file: keeper/role_id}, secret_id: {file: keeper/secret_id}}}}\nrings:")
		restart("")
	})
	fix("tls", "use https in issuer", func(string) {
		edit(config, "issuer: http:", "issuer: https:", "listen: {", fmt.Sprintf("listen: {aead_only: true, tls: {cert: %q, key: %q}, ", certificate.Cert, certificate.Key))
		restart("")
	})
	edit(config, "aead_only: true, ", "")
	fix("tls", "under listen", func(setting string) { edit(config, "listen: {", "listen: {"+setting+", ") })
	fix("audit-device", "vault audit enable file", func(string) { stack.Vault.EnableAudit(t) })
	stack.Vault.Must(t, http.MethodPost, "sys/config/auditing/request-headers/X-Correlation-Id", map[string]any{"hmac": true})
	fix("heads", "vault write", run)
	stack.Vault.Must(t, http.MethodPut, "sys/policies/acl/signet-issuer", map[string]string{"policy": `path "*" { capabilities = ["read", "update"] }`})
	fix("vault", "can rotate a key", run)

	var skew atomic.Int64
	skew.Store(int64(time.Hour))
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: stack.VaultLink.Addr})
	proxy.ModifyResponse = func(resp *http.Response) error {
		resp.Header.Set("Date", time.Now().Add(time.Duration(skew.Load())).UTC().Format(http.TimeFormat))
		return nil
	}
	skewedVault := httptest.NewServer(proxy)
	defer skewedVault.Close()
	edit(config, "http://"+stack.VaultLink.Addr, skewedVault.URL)
	fix("clock", "run NTP", func(string) { skew.Store(0) })
}

func TestCheckClaimsOnlyWhatItSaw(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process, harness.Docker)
	stack := harness.New(t, &harness.Options{Audit: true})

	want := func(t *testing.T, c harness.Command, items, result string, wantCode int) {
		t.Helper()
		if code, details := c.AwaitCheck(t, items, result, "--config", stack.Config(0)); code != wantCode {
			t.Errorf("got exit code %d, want %d: %s", code, wantCode, details)
		}
	}

	for name, c := range map[string]harness.Command{
		"no token":           {},
		"expired token":      {VaultToken: "hvs.expired"},
		"unprivileged token": {VaultToken: stack.Vault.NewToken(t, "default")},
		"another address":    {VaultToken: stack.Vault.RootToken, Env: []string{"VAULT_ADDR=" + stack.Vault.Addr}},
		"invalid address":    {VaultToken: stack.Vault.RootToken, Env: []string{"VAULT_ADDR=?"}},
	} {
		t.Run(name, func(t *testing.T) { want(t, c, "audit-device heads", "to_do", 3) })
	}

	testutil.WriteIn(t, stack.CredentialsDir, "secret_id", "not-the-secret-id")
	want(t, harness.Command{}, "clock", "not_checked", 3)
	stack.VaultLink.Cut()
	want(t, harness.Command{}, "vault clock", "not_checked", 1)

	stack.VaultLink.Restore()
	stack.RedisLink.Cut()
	want(t, harness.Command{}, "redis persistence keeper", "not_checked", 1)
}

// TestCheckAsksTheReplica covers the faults that Vault's settings and the keeper's lease hide.
func TestCheckAsksTheReplica(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process, harness.Docker)
	stack := harness.New(t, &harness.Options{Audit: true, Keeper: true})
	stack.Vault.Must(t, http.MethodPost, "sys/config/auditing/request-headers/X-Correlation-Id", map[string]any{"hmac": false})
	config, admin := stack.Config(0), harness.Command{VaultToken: stack.Vault.RootToken}
	want := func(items, result, text string) {
		t.Helper()
		if _, details := admin.AwaitCheck(t, items, result, "--config", config); !strings.Contains(details, text) {
			t.Errorf("%s: got %q, want %q", items, details, text)
		}
	}
	var repaired atomic.Bool
	var logins atomic.Int64
	vault := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: stack.VaultLink.Addr})
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/login") {
			logins.Add(1)
		}
		if r.Header.Get("X-Correlation-Id") != "" && !repaired.Load() {
			http.Error(w, "blocked", http.StatusBadRequest)
			return
		}
		vault.ServeHTTP(w, r)
	}))
	defer proxy.Close()
	testutil.WriteFile(t, config, doctest.Replace(t, config, string(testutil.ReadFile(t, config)), "http://"+stack.VaultLink.Addr, proxy.URL))
	testutil.WriteIn(t, stack.KeeperCredentialsDir, "secret_id", "not-the-secret-id")
	stack.Restart(t, stack.Signet(0))
	want("heads", "to_do", "X-Correlation-Id")
	want("keeper", "to_do", "not logged in")

	admin.Run(t, "vault", "secret-id", "new", "--keeper", "--config", config).Want(t, 0)
	want("keeper", "ok", "is logged in")
	repaired.Store(true)
	stack.Restart(t, stack.Signet(0))
	want("replica heads", "ok", "")

	stack.Signet(0).Stop(t)
	stack.Redis.Client.Set(t.Context(), "signet:keeper", "a keeper on another host", 0)
	want("keeper", "ok", "cannot be seen from here")
	logins.Store(0)
	admin.Run(t, "check", "--config", config)
	if n := logins.Load(); n != 1 {
		t.Errorf("the check logged in %d times, want once, as the replica", n)
	}
}
