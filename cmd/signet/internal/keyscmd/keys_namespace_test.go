package keyscmd

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

const bothNamespaces = `namespace "prod" (VAULT_NAMESPACE) instead of the configured namespace "staging"`

// newNamespaceFixture returns a deployment in the namespace "staging", and its recorded kid.
// VAULT_NAMESPACE selects "prod", which has a key of the same name.
func newNamespaceFixture(t *testing.T) (f *keysFixture, stagingKID string) {
	t.Helper()
	f = newKeysFixture(t)
	prod, _ := clitest.FakeTransit(t)
	prod.CreateKey("es", "ecdsa-p256")
	router := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Vault-Namespace") == "prod" {
			prod.ServeHTTP(w, r)
			return
		}
		f.Vault.ServeHTTP(w, r)
	}))
	t.Cleanup(router.Close)
	text := regexp.MustCompile(`address: http.*`).ReplaceAllString(string(testutil.ReadFile(t, f.Config)), "address: "+router.URL+"\n  namespace: staging")
	testutil.WriteFile(t, f.Config, text)
	stagingKID = f.kids(t)["es"][1]
	f.Redis.HSet("signet:kids:es", "1", stagingKID)
	t.Setenv("VAULT_NAMESPACE", "prod")
	return f, stagingKID
}

func TestKeysInDifferentNamespace(t *testing.T) {
	f, stagingKID := newNamespaceFixture(t)
	f.runKeys(t, clitest.ExitFailed, []string{"revoke", "--all", "--yes"}, bothNamespaces, "unset VAULT_NAMESPACE")
	f.wantRevoked(t, stagingKID, false)

	t.Setenv("VAULT_NAMESPACE", "/staging/")
	if stdout, stderr := f.runKeys(t, clitest.ExitOK, []string{"revoke", "--yes", "--all"}); strings.Contains(stdout+stderr, "namespace") {
		t.Errorf("slashes made the namespaces differ:\n%s%s", stdout, stderr)
	}
}

func TestKeysRevokeFailsForSiteInDifferentNamespace(t *testing.T) {
	f, _ := newNamespaceFixture(t)
	first := testutil.TempFile(t, "prod.yaml", strings.Replace(string(testutil.ReadFile(t, f.Config)), "staging", "prod", 1))
	f.runKeys(t, clitest.ExitFailed, []string{"revoke", "--yes", "--all", "--config", first}, `namespace "staging"), whose keys were not changed`)
}

func TestKeysBlamesNamespaceInsteadOfPolicy(t *testing.T) {
	f := newKeysFixture(t)
	mux := http.NewServeMux()
	mux.Handle("/v1/sys/health", clitest.Respond(http.StatusOK, `{}`))
	mux.Handle("/v1/auth/token/lookup-self", clitest.Respond(http.StatusOK, `{"data":{"namespace_path":"org/team/"}}`))
	mux.Handle("/", clitest.Respond(http.StatusForbidden, `{"errors":["permission denied"]}`))
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	testutil.WriteFile(t, f.Config, regexp.MustCompile(`http://\S+`).ReplaceAllString(string(testutil.ReadFile(t, f.Config)), server.URL))
	for _, command := range []string{"rotate --yes", "rotate --dry-run", "revoke --all --dry-run"} {
		t.Run(command, func(t *testing.T) {
			stdout, stderr := f.runKeys(t, clitest.ExitFailed, strings.Fields(command), `namespace "org/team"`)
			if strings.Contains(stdout+stderr, "signet-key-operator") {
				t.Errorf("the policy was blamed:\n%s%s", stdout, stderr)
			}
		})
	}
}
