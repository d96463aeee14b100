package manual

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
)

// TestDocumentedRemoval removes the deployment "signet" as docs/operate/removal.md describes. Nothing of
// it may remain, and "signet-staging" must keep its keys, its sessions and a clean audit.
func TestDocumentedRemoval(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	harness.NeedProgram(t, "redis-tools", "redis-cli")
	staging := harness.New(t, &harness.Options{Name: "signet-staging", Audit: true, RetryOn503: true})
	vault, redis := staging.Vault, staging.Redis.Client
	accessToken, refreshToken := staging.Signet(0).StartSession(t, staging.Demo, "user:alice")
	before := vaultInventory(t, vault)

	removed := harness.New(t, &harness.Options{Name: "signet", Keeper: true, ShareServersWith: staging, RetryOn503: true})
	token, _ := removed.Signet(0).StartSession(t, removed.Demo, "user:alice")
	// A replica revokes its Vault tokens when it stops, so leave some others behind.
	for _, dir := range []string{removed.CredentialsDir, removed.KeeperCredentialsDir} {
		read := func(name string) string {
			return strings.TrimSpace(string(testutil.ReadFile(t, filepath.Join(dir, name))))
		}
		vault.Login(t, read("role_id"), read("secret_id"))
	}
	// The name of a Redis key must not turn into other arguments or commands.
	if err := redis.MSet(t.Context(), "bystander", 1, "signet:a bystander\nUNLINK bystander\n\"\xff", 1).Err(); err != nil {
		t.Fatal(err)
	}

	page := doctest.Read(t, "docs/operate/removal.md").WithIssuer(removed.Signet(0).URL)
	term := newTerminal(t, filepath.Dir(removed.Config(0))).withStack(removed, vault.RootToken)
	testutil.WriteIn(t, term.dir, "signet.yaml", testutil.ReadFile(t, removed.Config(0)))
	if jwks := term.run(t, page.Section(t, "Stop the deployment").Commands(t)+"\ncat jwks.json"); !strings.Contains(jwks, harness.KID(t, token)) {
		t.Errorf("the saved JWKS lacks the signing key: %s", jwks)
	}
	removed.Signet(0).Stop(t)
	commands := page.Section(t, "Delete it from Vault").Commands(t) + "\n" + page.Section(t, "Delete it from Redis").Commands(t)
	term.run(t, doctest.Replace(t, "docs/operate/removal.md", commands, "--logins", "--logins --yes", "redis-cli", "redis-cli -u redis://"+staging.Redis.Addr))

	if got := vaultInventory(t, vault); !slices.Equal(got, before) {
		t.Errorf("Vault holds\n%s\nwant what it held before the installation:\n%s", strings.Join(got, "\n"), strings.Join(before, "\n"))
	}
	keys, err := redis.Keys(t.Context(), "*").Result()
	keys = slices.DeleteFunc(keys, func(key string) bool { return strings.HasPrefix(key, "signet-staging:") })
	if err != nil || !slices.Equal(keys, []string{"bystander"}) {
		t.Errorf("besides the keys of signet-staging, Redis holds %q (%v), want only the bystander", keys, err)
	}

	// After a restart, nothing comes from the replica's memory.
	staging.Restart(t, staging.Signet(0))
	staging.Signet(0).WaitReady(t)
	refreshed := staging.Signet(0).Refresh(t, staging.Demo, refreshToken).Want(t, http.StatusOK).String(t, "access_token")
	if got, want := harness.KID(t, refreshed), harness.KID(t, accessToken); got != want {
		t.Errorf("signet-staging signs with the key %s, want %s", got, want)
	}
	staging.Signet(0).Stop(t)
	harness.Command{VaultToken: vault.NewToken(t, "signet-staging-auditor")}.
		Run(t, "audit", "reconcile", "--config", staging.Config(0), "--vault-log", vault.AuditLog(t)).Want(t, 0)
}

// vaultInventory returns the sorted paths of all mounts, keys, policies, AppRoles, entities and tokens.
func vaultInventory(t *testing.T, vault *harness.Vault) (paths []string) {
	t.Helper()
	for _, dir := range []string{"transit/keys", "sys/policies/acl", "auth/approle/role", "identity/entity/id", "auth/token/accessors"} {
		names, _ := vault.Must(t, "LIST", dir, nil)["keys"].([]any)
		for _, name := range names {
			paths = append(paths, fmt.Sprint(dir, "/", name))
		}
	}
	for mount := range vault.Must(t, http.MethodGet, "sys/mounts", nil) {
		paths = append(paths, "sys/mounts/"+mount)
	}
	slices.Sort(paths)
	return paths
}
