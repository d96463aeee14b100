package auditing_test

import (
	"bytes"
	"encoding/json"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil"
)

func TestCheckLeavesNoTrace(t *testing.T) {
	t.Parallel()
	stack := harness.New(t, &harness.Options{Audit: true, Times: &steadyKeyTimes, LogLevel: "error", RetryOn503: true})
	a := newAuditor(t, stack)
	credential := func(name string) string {
		return strings.TrimSpace(string(testutil.ReadFile(t, filepath.Join(stack.CredentialsDir, name))))
	}
	// In a pod, VAULT_TOKEN may hold the replica's own token.
	replicaToken := stack.Vault.Login(t, credential("role_id"), credential("secret_id"))
	for _, token := range []string{"", "hvs.expired", replicaToken, a.token, stack.Vault.RootToken} {
		harness.Command{VaultToken: token}.AwaitCheck(t, "vault", "ok", "--config", stack.Config(0))
	}
	issueOnEachReplica(t, stack)
	a.wantClean(t, "after signet check")

	// With this policy, the probes of `signet vault check` would be signed.
	stack.Signet(0).Stop(t)
	stack.Vault.Must(t, http.MethodPut, "sys/policies/acl/signet-issuer", map[string]string{"policy": `path "*" { capabilities = ["read", "update"] }`})
	logged, records := len(testutil.ReadFile(t, stack.Vault.AuditLog(t))), testutil.ReadFile(t, stack.Records(0))
	harness.Command{VaultToken: stack.Vault.RootToken}.AwaitCheck(t, "replica vault", "to_do", "--config", stack.Config(0))
	harmless := []string{"auth/approle/login", "auth/token/revoke-self", "sys/capabilities-self", "sys/wrapping/lookup"}
	for line := range bytes.Lines(testutil.ReadFile(t, stack.Vault.AuditLog(t))[logged:]) {
		var entry struct {
			Request struct{ Operation, Path string }
		}
		if err := json.Unmarshal(line, &entry); err != nil {
			t.Fatal(err)
		}
		if entry.Request.Operation != "read" && !slices.Contains(harmless, entry.Request.Path) {
			t.Errorf("the check sent %v", entry.Request)
		}
	}
	if !bytes.Equal(records, testutil.ReadFile(t, stack.Records(0))) {
		t.Error("the check changed the issuance records")
	}
}

func TestVaultCheckReportsHeads(t *testing.T) {
	t.Parallel()
	stack := harness.New(t, &harness.Options{Audit: true, Times: &steadyKeyTimes, LogLevel: "error"})
	check := []string{"vault", "check", "-o", "json", "--config", stack.Config(0)}
	a := newAuditor(t, stack)
	harness.Command{VaultToken: a.token}.Run(t, check...).Want(t, 0, `"heads": "unknown"`, "note: cannot tell whether Vault logs heads")
	issueOnEachReplica(t, stack)
	a.wantClean(t, "after Vault denied the read")

	asRoot := harness.Command{VaultToken: stack.Vault.RootToken}
	const header = "sys/config/auditing/request-headers/X-Correlation-Id"
	stack.Vault.Must(t, http.MethodPost, header, map[string]any{"hmac": true})
	asRoot.Run(t, check...).Want(t, exitFindings, `"heads": "not_logged"`, "hmac=false")
	stack.Vault.Must(t, http.MethodPost, header, map[string]any{"hmac": false})
	asRoot.Run(t, check...).Want(t, 0, `"heads": "logged"`)
}
