package keys_test

import (
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
)

// TestRevokeWithEachPolicy runs "signet keys revoke" under several Vault policies. The
// signet-operator policy, which is used for installation, does not allow rotation, so the
// command must leave the key unchanged. Under the other policies, it must switch signing to
// a new version. The replica may reject at most one request per switch.
func TestRevokeWithEachPolicy(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process, harness.Docker) // in a shared Vault, other tests use the same key and policy names
	stack := harness.New(t, nil)
	installerPolicy := testutil.ReadFile(t, filepath.Join(testutil.Root(), "deploy", "vault", "operator.hcl"))
	stack.Vault.Must(t, http.MethodPut, "sys/policies/acl/signet-operator", map[string]any{"policy": string(installerPolicy)})
	replica := stack.Signet(0)
	rev := &revocation{}
	tr := &traffic{
		stack: stack, replicas: []*harness.Signet{replica}, skipVerification: true,
		checkKID:       func(string, time.Time, time.Time) error { return nil },
		checkRejection: rev.checkRejection,
	}
	tr.start(t, 2)

	changes := 0
	for _, c := range []struct {
		policy   string
		wantCode int
		want     string
	}{
		{policy: "signet-operator", wantCode: 1, want: "was left unchanged, and its key still signs"},
		{policy: "signet-keeper", want: "is now the signing version"},
		{policy: "signet-key-operator", want: "is now the signing version"},
		{policy: "root", want: "is now the signing version"},
	} {
		token := replica.ClientCredentials(t, stack.Demo)
		harness.Command{VaultToken: stack.Vault.NewToken(t, c.policy)}.
			Run(t, "keys", "revoke", "--config", stack.Config(0), "--kid", harness.KID(t, token), "--yes").Want(t, c.wantCode, c.want)
		if c.wantCode != 0 {
			if !replica.Active(t, stack.Demo, token) {
				t.Errorf("%s: the key was revoked although the command failed", c.policy)
			}
			continue
		}
		changes++
		harness.Eventually(t, 20*time.Second, "the revoked key's token is inactive", func() bool {
			return !replica.Active(t, stack.Demo, token)
		})
	}
	tr.stop()
	if bodies := rev.rejectionsByReplica()[0]; len(bodies) > changes {
		t.Errorf("%d requests were rejected during %d key changes: %s", len(bodies), changes, bodies)
	}
	if n, first := tr.failures.report(); n > 0 {
		t.Errorf("%d failures, starting with:\n%s", n, first)
	}
}

// TestRevokeWhileVaultIsSealed seals Vault while "signet keys revoke" is running. If Vault
// is sealed before the command rotates the key, the command must leave the key unchanged.
// If Vault is sealed after the rotation, the command must wait for it to be unsealed and
// then finish.
func TestRevokeWhileVaultIsSealed(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process, harness.Docker) // the test seals Vault
	stack := harness.New(t, nil)
	replica := stack.Signet(0)
	for _, c := range []struct {
		sealTrigger        string // suffix of the request path that makes the proxy seal Vault
		wantCode           int
		want               string
		wantOldTokenActive bool
	}{
		{sealTrigger: "/rotate", wantCode: 1, want: "was left unchanged, and its key still signs", wantOldTokenActive: true},
		{sealTrigger: "/config", wantCode: 0, want: "is now the signing version"},
	} {
		token := replica.ClientCredentials(t, stack.Demo)
		sealed := make(chan struct{})
		config := copyConfig(t, stack, newSealingProxy(t, stack.Vault, c.sealTrigger, sealed))

		result := make(chan harness.Result, 1)
		go func() {
			result <- harness.Command{VaultToken: stack.Vault.RootToken}.
				Run(t, "keys", "revoke", "--config", config, "--kid", harness.KID(t, token), "--yes")
		}()
		<-sealed
		if c.wantCode != 0 { // the command does not wait for Vault
			(<-result).Want(t, c.wantCode, c.want)
			stack.Vault.Unseal(t)
		} else {
			stack.Vault.Unseal(t)
			(<-result).Want(t, c.wantCode, c.want)
		}

		harness.Eventually(t, 20*time.Second, "tokens are issued again", func() bool {
			return harness.TryToken(t, stack, replica).Status == http.StatusOK
		})
		harness.Eventually(t, 20*time.Second, "the old token is active only if its key was not revoked", func() bool {
			return replica.Active(t, stack.Demo, token) == c.wantOldTokenActive
		})
	}
}

// newSealingProxy starts a proxy to Vault and returns its URL. On the first request whose
// path ends in suffix, the proxy seals Vault, signals this by closing the channel, and then
// forwards the request.
func newSealingProxy(t *testing.T, vault *harness.Vault, suffix string, sealed chan struct{}) string {
	t.Helper()
	var once sync.Once
	return testutil.Intercept(t, vault.Addr, func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
		if strings.HasSuffix(r.URL.Path, suffix) {
			once.Do(func() {
				vault.Seal(t)
				close(sealed)
			})
		}
		forward.ServeHTTP(w, r)
	})
}

// TestRevokeAtTwoSites revokes a key while two sites are under load. The sites share Vault
// but not Redis. Each site may reject at most one request per key change.
func TestRevokeAtTwoSites(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process, harness.Docker) // each site needs its own Redis
	siteRedis := strings.NewReplacer()
	stack := harness.New(t, &harness.Options{RetryOn503: true, EditConfig: func(config string) string { return siteRedis.Replace(config) }})
	siteRedis = strings.NewReplacer(stack.RedisLink.Addr, harness.NewRedis(t).Addr)
	stack.StartSignet(t).WaitReady(t)
	sites := []*harness.Signet{stack.Signet(0), stack.Signet(1)}

	var current atomic.Pointer[revocation]
	current.Store(&revocation{})
	tr := &traffic{
		stack: stack, replicas: []*harness.Signet{sites[0].WithoutRetries(), sites[1].WithoutRetries()},
		skipVerification: true, ignoreTimeouts: true,
		checkKID:       func(kid string, sent, _ time.Time) error { return current.Load().checkKID(kid, sent) },
		checkRejection: func(site int, r harness.Response) error { return current.Load().checkRejection(site, r) },
	}
	tr.start(t, 2)
	revoke := func(kid string, configs ...string) harness.Result {
		args := []string{"keys", "revoke", "--kid", kid, "--yes"}
		for _, config := range configs {
			args = append(args, "--config", config)
		}
		return harness.Command{VaultToken: stack.Vault.NewToken(t, "signet-key-operator")}.Run(t, args...)
	}
	berlin, paris := stack.Config(0), stack.Config(1)

	for _, c := range []struct {
		name    string
		changes int // maximum number of signing key changes
		revoke  func(kid string)
	}{
		{"one command", 1, func(kid string) { revoke(kid, berlin, paris).Want(t, 0, "is now the signing version") }},
		{"one site's Redis is unreachable", 2, func(kid string) {
			stack.RedisLink.Cut()
			revoke(kid, berlin, paris).Want(t, 1, "is now the signing version", "replicas learn of it from Vault", kid)
			stack.RedisLink.Restore()
			revoke(kid, berlin, paris).Want(t, 0)
		}},
		{"two concurrent commands", 2, func(kid string) {
			var wg sync.WaitGroup
			wg.Go(func() { revoke(kid, berlin, paris) })
			wg.Go(func() { revoke(kid, paris, berlin) })
			wg.Wait()
			revoke(kid, berlin, paris).Want(t, 0) // nothing is left to do
		}},
	} {
		token := sites[0].ClientCredentials(t, stack.Demo)
		r := &revocation{kid: harness.KID(t, token)}
		current.Store(r)
		c.revoke(r.kid)
		for i, site := range sites {
			harness.Eventually(t, 2*time.Minute, "the revoked key's token is inactive", func() bool { return !site.Active(t, stack.Demo, token) })
			if bodies := r.rejectionsByReplica()[i]; len(bodies) > c.changes {
				t.Errorf("%s, site %d: %d requests were rejected during %d key changes: %s", c.name, i, len(bodies), c.changes, bodies)
			}
		}
		returnedAt := time.Now()
		r.returnedAt.Store(&returnedAt)
		harness.Eventually(t, 2*time.Minute, "another key signs tokens", func() bool { return r.otherKeyTokens.Load() > 100 })
	}
	tr.stop()
	if n, first := tr.failures.report(); n > 0 {
		t.Errorf("%d failures, starting with:\n%s", n, first)
	}
}
