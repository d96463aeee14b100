package keys_test

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"signet/audit"
	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/realtest"
)

// A recoveryDrill is a deployment with two replicas, on which a test follows a procedure in
// docs/operate/recovery.md.
type recoveryDrill struct {
	*harness.Stack
	replicas []*harness.Signet
}

func newRecoveryDrill(t *testing.T, options *harness.Options) *recoveryDrill {
	t.Helper()
	harness.OnlyOn(t, harness.Process)
	options.Replicas, options.Audit = 2, true
	options.Rings = []harness.Ring{{Name: esRing, Algorithm: "ES256"}, {Name: hsRing, Algorithm: "HS256"}}
	stack := harness.New(t, options)
	return &recoveryDrill{Stack: stack, replicas: []*harness.Signet{stack.Signet(0), stack.Signet(1)}}
}

// run runs a command with the replicas' configuration.
func (d *recoveryDrill) run(t *testing.T, args ...string) harness.Result {
	t.Helper()
	return harness.Command{VaultToken: d.Vault.RootToken}.Run(t, append(args, "--config", d.Config(0))...)
}

// copyConfig returns the path of a copy of the stack's configuration that names another address for
// Vault.
func copyConfig(t *testing.T, stack *harness.Stack, address string) string {
	t.Helper()
	path := filepath.Join(filepath.Dir(stack.Config(0)), "copy.yaml")
	testutil.WriteFile(t, path, strings.Replace(string(testutil.ReadFile(t, stack.Config(0))), "http://"+stack.VaultLink.Addr, address, 1))
	return path
}

func (d *recoveryDrill) logOutAllUsers(t *testing.T) {
	t.Helper()
	const key = "signet-refresh"
	d.Vault.Rotate(t, key)
	latest := d.Vault.Latest(t, key)
	d.Vault.Configure(t, key, map[string]any{"min_decryption_version": latest, "min_encryption_version": latest})
}

func (d *recoveryDrill) atEachReplica(t *testing.T, description string, condition func(*harness.Signet) bool) {
	t.Helper()
	for _, s := range d.replicas {
		harness.Eventually(t, 90*time.Second, description, func() bool { return condition(s) })
	}
}

// disconnectVault returns once each replica has failed to read its HMAC keys.
func (d *recoveryDrill) disconnectVault(t *testing.T) {
	t.Helper()
	d.VaultLink.Cut()
	d.atEachReplica(t, "the replica notices the outage", func(s *harness.Signet) bool {
		return s.Metric(t, "signet_mackey_read_failures_total", "") > 0 && s.Metric(t, "signet_ring_read_failures_total", hsRing) > 0
	})
}

// wantAgreement waits until the replicas accept each other's tokens and logouts.
func (d *recoveryDrill) wantAgreement(t *testing.T) {
	t.Helper()
	for i, other := range d.replicas {
		s := d.replicas[1-i]
		for _, ring := range []string{esRing, hsRing} {
			harness.Eventually(t, 90*time.Second, "the other replica accepts a token from "+ring, func() bool {
				r := s.PostJSON(t, "/v1/tokens", d.Demo, map[string]any{"subject": "user:bob", "ring": ring})
				return r.Status == http.StatusOK && d.introspect(t, other, r.String(t, "access_token")) == true
			})
		}
		var r harness.Response
		harness.Eventually(t, 90*time.Second, "the other replica refreshes and revokes a session", func() bool {
			if r = s.PostJSON(t, "/v1/tokens", d.Demo, map[string]any{"subject": "user:bob", "refresh": true}); r.Status == http.StatusOK {
				r = other.Refresh(t, d.Demo, r.String(t, "refresh_token"))
			}
			return r.Status == http.StatusOK && other.Post(t, "/oauth2/revoke", d.Demo, url.Values{"token": {r.String(t, "refresh_token")}}).Status == http.StatusOK
		})
		d.wantLoggedOut(t, r.String(t, "refresh_token"))
	}
}

// introspect returns the "active" member, which is nil if the replica is unavailable.
func (d *recoveryDrill) introspect(t *testing.T, s *harness.Signet, token string) any {
	t.Helper()
	return s.Post(t, "/oauth2/introspect", d.Demo, url.Values{"token": {token}}).JSON["active"]
}

func (d *recoveryDrill) wantLoggedOut(t *testing.T, refreshToken string) {
	t.Helper()
	d.atEachReplica(t, "the refresh token is rejected", func(s *harness.Signet) bool {
		r := s.Refresh(t, d.Demo, refreshToken)
		if r.Status == http.StatusServiceUnavailable {
			return false
		}
		r.WantError(t, http.StatusBadRequest, "invalid_grant")
		return true
	})
}

// findings returns the kinds of findings that reconciliation reports, and its output.
func (d *recoveryDrill) findings(t *testing.T) (kinds []string, output string) {
	t.Helper()
	args := []string{"audit", "reconcile", "-o", "json"}
	flag := "--vault-log" // copied first, so that the records cover every signature in it
	for _, path := range []string{d.Vault.AuditLog(t), d.Records(0), d.Records(1), d.Records(0) + audit.CommandsSuffix} {
		text := testutil.ReadFile(t, path)
		args = append(args, flag, testutil.TempFile(t, "copy.log", string(text[:bytes.LastIndexByte(text, '\n')+1])))
		flag = "--records"
	}
	result := d.run(t, args...)
	var report struct{ Findings []struct{ Kind string } }
	if err := json.Unmarshal([]byte(result.Stdout), &report); err != nil {
		t.Fatalf("%v\n%s", err, result.Output())
	}
	for _, f := range report.Findings {
		kinds = append(kinds, f.Kind)
	}
	slices.Sort(kinds)
	return slices.Compact(kinds), result.Output()
}

// TestLongRestoreVault follows "Restore Vault" with a Raft snapshot that predates a revocation
// of all keys and a logout of all users. Repeating both gives version 2 of every key new key
// material, while the replicas keep their Vault tokens.
func TestLongRestoreVault(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	d := newRecoveryDrill(t, &harness.Options{Raft: true})
	first := d.replicas[0]
	revoked := []string{first.IssueWithRing(t, d.Demo, "user:alice", esRing), first.IssueWithRing(t, d.Demo, "user:alice", hsRing)}
	_, loggedOut := first.StartSession(t, d.Demo, "user:alice")
	snapshot := d.Vault.Snapshot(t)
	d.run(t, "keys", "revoke", "--all", "--yes").Want(t, 0)
	d.logOutAllUsers(t)
	d.atEachReplica(t, "the replica has the new MAC key", func(s *harness.Signet) bool {
		return strings.Contains(s.Ops(t, "/metrics"), "\nsignet_mackey_version 2\n")
	})
	d.wantAgreement(t)
	lostKeyToken := first.ClientCredentials(t, d.Demo)

	// Restore Vault out of Signet's reach, and compare the kids.
	d.disconnectVault(t)
	d.Vault.Restore(t, snapshot, func() bool { return d.Vault.Latest(t, esRing) == 1 })
	operator := harness.Command{VaultToken: d.Vault.RootToken, Env: []string{"VAULT_ADDR=" + d.Vault.Addr}}
	listing := operator.Run(t, "keys", "list", "--config", copyConfig(t, d.Stack, d.Vault.Addr)).Want(t, 0).Stdout
	if kid := harness.KID(t, lostKeyToken); strings.Contains(listing, kid) || !slices.Contains(first.KIDs(t), kid) {
		t.Fatalf("want kid %s only in the JWKS:\n%s", kid, listing)
	}

	// Repeat the revocations and the logout.
	commands := regexp.MustCompile(`STILL IN RING .*; run: signet (.*) --config (.*)`).FindAllStringSubmatch(listing, -1)
	if len(commands) != len(revoked) {
		t.Fatalf("want a command for each revoked key:\n%s", listing)
	}
	for _, command := range commands {
		operator.Run(t, append(strings.Fields(command[1]), "--yes", "--config", strings.Trim(command[2], "' "))...).Want(t, 0)
	}
	d.logOutAllUsers(t)

	// Reconnect, repair and verify.
	d.VaultLink.Restore()
	d.run(t, "vault", "init").Want(t, 0)
	d.run(t, "vault", "check").Want(t, 0)
	d.Restart(t, d.replicas[1]) // it then knows only what Vault has now
	d.wantAgreement(t)
	d.wantLoggedOut(t, loggedOut)
	for _, token := range revoked {
		d.atEachReplica(t, "the revoked key's token is inactive", func(s *harness.Signet) bool { return d.introspect(t, s, token) == false })
	}
	if !first.Active(t, d.Demo, lostKeyToken) {
		t.Error("the replica that kept running rejects the lost key's token")
	}
	if kinds, output := d.findings(t); !slices.Equal(kinds, []string{"restore"}) {
		t.Errorf("got findings %q, want only the restore:\n%s", kinds, output)
	}
}

// A key that reuses a lost key's version number replaces its record in Redis, so that only the
// running replicas know the lost key.
func TestLongRevokeAllAfterRestore(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	d := newRecoveryDrill(t, &harness.Options{Raft: true})
	snapshot := d.Vault.Snapshot(t)
	d.run(t, "keys", "revoke", "--all", "--yes").Want(t, 0)
	token := d.replicas[0].IssueWithRing(t, d.Demo, "user:alice", esRing)
	lost := harness.KID(t, token)

	d.Vault.Restore(t, snapshot, func() bool { return d.Vault.Latest(t, esRing) == 1 })
	d.Vault.Rotate(t, esRing)
	harness.Eventually(t, 90*time.Second, "the new version 2 is recorded", func() bool {
		recorded, err := d.Redis.State().KIDs.Load(t.Context(), esRing)
		return err == nil && recorded[2] != "" && recorded[2] != lost
	})

	d.run(t, "keys", "revoke", "--ring", esRing, "--all", "--yes").Want(t, 1, " --kid "+lost+"\n")
	d.run(t, "keys", "revoke", "--kid", lost, "--yes").Want(t, 0)

	d.atEachReplica(t, "the lost key's token is inactive", func(s *harness.Signet) bool { return d.introspect(t, s, token) == false })
	d.run(t, "keys", "revoke", "--all", "--yes").Want(t, 0)
}

// TestLongRecoverWithoutVaultBackup follows "Recover without a Vault backup". An empty Vault
// takes over the configured address.
func TestLongRecoverWithoutVaultBackup(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	var backend atomic.Pointer[url.URL]
	balancer := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite:      func(r *httputil.ProxyRequest) { r.SetURL(backend.Load()) },
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	})
	t.Cleanup(balancer.Close)
	vaultAddress := regexp.MustCompile(`address: http://(.*)`)
	d := newRecoveryDrill(t, &harness.Options{RetryOn503: true, EditConfig: func(config string) string {
		backend.CompareAndSwap(nil, &url.URL{Scheme: "http", Host: vaultAddress.FindStringSubmatch(config)[1]})
		return vaultAddress.ReplaceAllString(config, "address: "+balancer.URL)
	}})
	first := d.replicas[0]
	oldToken := first.ClientCredentials(t, d.Demo)
	_, oldSession := first.StartSession(t, d.Demo, "user:alice")
	d.disconnectVault(t)

	d.Vault = harness.NewVault(t)
	backend.Store(&url.URL{Scheme: "http", Host: strings.TrimPrefix(d.Vault.Addr, "http://")})
	d.Vault.EnableAudit(t)
	d.run(t, "vault", "init", "--credentials-dir", d.CredentialsDir).Want(t, 0)
	d.run(t, "vault", "check").Want(t, 0)

	d.atEachReplica(t, "the replica raises key_changed for every key", func(s *harness.Signet) bool {
		const kind = `kind="key_changed"`
		return s.Metric(t, "signet_mackey_alarms_total", kind) > 0 && s.Metric(t, "signet_ring_alarms_total", kind) >= 2
	})
	d.wantAgreement(t)
	d.wantLoggedOut(t, oldSession)
	d.atEachReplica(t, "the old public key is still published", func(s *harness.Signet) bool {
		return slices.Contains(s.KIDs(t), harness.KID(t, oldToken)) && d.introspect(t, s, oldToken) == true
	})
	d.Restart(t, d.replicas[1])
	d.wantAgreement(t)
}
