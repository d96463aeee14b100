package vault_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/pemtest"
)

func TestOperatorPolicy(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process, harness.Docker) // an external Vault is shared with tests that use the same default names
	vault := harness.NewVault(t)
	policy := testutil.ReadFile(t, filepath.Join(testutil.Root(), "deploy", "vault", "operator.hcl"))
	vault.Must(t, http.MethodPut, "sys/policies/acl/operator", map[string]any{"policy": string(policy)})
	token := vault.NewToken(t, "operator")

	vault.EnableAudit(t)
	dir := t.TempDir()
	config := filepath.Join(dir, "signet.yaml")
	testutil.WriteFile(t, config, `issuer: https://tokens.example.com
rings: [{name: signet-es256}, {name: signet-hs256, algorithm: HS256}]
redis: {insecure: true}
vault:
  address: `+vault.Addr+`
  insecure: true
  auth: {method: approle, role_id: {file: issuer/role_id}, secret_id: {file: issuer/secret_id}}
`)
	operator := harness.Command{VaultToken: token}
	for range 2 {
		operator.Run(t, "vault", "init", "--config", config, "--dedicated-mount",
			"--credentials-dir", filepath.Join(dir, "issuer"), "--keeper-credentials-dir", filepath.Join(dir, "keeper")).Want(t, 0)
	}
	operator.Run(t, "vault", "check", "--config", config).Want(t, 0, " checks passed\n")

	// The issuer cannot read a secret's metadata, so only the body of Vault's 404 shows a deletion.
	const head = "signet-revocations/data/log/head"
	vault.Must(t, http.MethodPut, head, map[string]any{"data": map[string]any{}})
	vault.Must(t, http.MethodDelete, head, nil)
	harness.Command{}.Run(t, "vault", "check", "--config", config).Want(t, 3, "was deleted", "signet vault init")
	operator.Run(t, "vault", "init", "--config", config).Want(t, 1, "vault kv undelete -versions=1")
	vault.Must(t, http.MethodPut, "signet-revocations/destroy/log/head", map[string]any{"versions": []int{1}})
	operator.Run(t, "vault", "init", "--config", config).Want(t, 0)
	operator.Run(t, "vault", "check", "--config", config).Want(t, 0)

	// Three request fields must be unhashed in Vault's audit log, so that auditors can
	// reconcile them with Signet's records.
	_, body := vault.Do(t, vault.RootToken, http.MethodGet, "sys/mounts/transit/tune", nil)
	if keys := fmt.Sprint(body["audit_non_hmac_request_keys"]); keys != "[input reference key_version]" {
		t.Errorf("got unhashed audit keys %s, want [input reference key_version]", keys)
	}
	for _, forbidden := range []struct{ method, path string }{
		{http.MethodPost, "transit/sign/signet-es256"},
		{http.MethodGet, "transit/export/signing-key/signet-es256"},
		{http.MethodGet, "transit/backup/signet-es256"},
		{http.MethodPost, "transit/keys/signet-es256/rotate"},
	} {
		if status, _ := vault.Do(t, token, forbidden.method, forbidden.path, map[string]any{}); status != http.StatusForbidden {
			t.Errorf("%s %s: status %d, want 403", forbidden.method, forbidden.path, status)
		}
	}
}

// TestWorkloadIdentityRoles checks that `signet vault init` creates roles for the
// kubernetes and jwt auth methods. Until the auth method is enabled and configured, init must
// fail and suggest which Vault CLI command to run.
func TestWorkloadIdentityRoles(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	vault := harness.NewVault(t)
	dir := t.TempDir()
	vault.EnableAudit(t)
	key, _ := harness.NewClusterKey(t)
	kubernetes := &cluster{key: key}
	apiServer := httptest.NewServer(kubernetes)
	defer apiServer.Close()
	testutil.WriteFile(t, filepath.Join(dir, "token"), kubernetes.issueToken(t, "one"))

	for method, c := range map[string]struct {
		config  map[string]any // auth method configuration
		boundTo string         // value of --bound-to
	}{
		"kubernetes": {config: kubernetesAuthConfig(t, apiServer.URL), boundTo: "tokens/signet"},
		"jwt":        {config: map[string]any{"jwt_validation_pubkeys": pemtest.Public(t, key.Public())}, boundTo: "system:serviceaccount:tokens:signet"},
	} {
		t.Run(method, func(t *testing.T) {
			name := "by-" + method
			path := filepath.Join(dir, name+".yaml")
			text := "name: " + name + "\nissuer: https://tokens.example.com\nrings: [{name: " + name + "-es256}]\nredis: {insecure: true}\nvault:\n  address: " + vault.Addr +
				"\n  insecure: true\n  auth: {method: " + method + ", role: " + name + "-issuer, jwt_file: token}\n"
			testutil.WriteFile(t, path, text)

			// The policy covers the kubernetes method, and its comments say how to adapt it.
			policy := string(testutil.ReadFile(t, filepath.Join(testutil.Root(), "deploy", "vault", "operator.hcl")))
			policy = strings.NewReplacer("signet-", name+"-", "auth/kubernetes/", "auth/"+method+"/").Replace(policy)
			vault.Must(t, http.MethodPut, "sys/policies/acl/"+name+"-operator", map[string]any{"policy": policy})
			operator := harness.Command{VaultToken: vault.NewToken(t, name+"-operator")}
			vaultInit := func() harness.Result {
				return operator.Run(t, "vault", "init", "--config", path, "--bound-to", c.boundTo, "--bound-audience", "vault")
			}
			vaultInit().Want(t, 1, "vault auth enable -path="+method)
			vault.Must(t, http.MethodPost, "sys/auth/"+method, map[string]string{"type": method})
			vaultInit().Want(t, 1, "vault write auth/"+method+"/config")
			vault.Must(t, http.MethodPost, "auth/"+method+"/config", c.config)
			vaultInit().Want(t, 0, "created      role           auth/"+method+"/role/"+name+"-issuer")
			operator.Run(t, "vault", "check", "--config", path).Want(t, 0, " checks passed\n")
		})
	}
}
