package auditing_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/realtest"
)

// TestOpenBaoNamespace runs a deployment in a namespace, from provisioning to the audit.
// Another deployment uses the same names in the root namespace. The two must have separate
// keys, and the audit must count only the signatures in its own namespace.
func TestOpenBaoNamespace(t *testing.T) {
	harness.OnlyOnOpenBao(t)
	realtest.NeedLinux(t, otherLoopbacks)
	t.Parallel()
	outer := harness.New(t, &harness.Options{Audit: true, Times: &steadyKeyTimes, RetryOn503: true})
	vault := outer.Vault
	vault.Must(t, http.MethodPost, "sys/namespaces/team", nil)
	stack := harness.New(t, &harness.Options{
		ShareServersWith: &harness.Stack{Vault: vault, Redis: harness.NewRedis(t)}, Times: &steadyKeyTimes, RetryOn503: true,
		EditConfig: func(config string) string {
			return strings.Replace(config, "vault:\n", "vault:\n  namespace: team\n", 1)
		},
	})
	operator := harness.Command{VaultToken: vault.RootToken}
	operator.Run(t, "vault", "check", "--config", stack.Config(0)).Want(t, 0, " checks passed")

	_, refreshToken := stack.Signet(0).StartSession(t, stack.Demo, "user:alice")
	token := stack.Signet(0).Refresh(t, stack.Demo, refreshToken).Want(t, http.StatusOK).String(t, "access_token")
	if harness.KID(t, token) == harness.KID(t, outer.Signet(0).ClientCredentials(t, outer.Demo)) {
		t.Error("both namespaces sign with the same key")
	}
	operator.Run(t, "keys", "rotate", "--ring", signingRing, "--yes", "--config", stack.Config(0)).Want(t, 0)
	if inner, outer := vault.Must(t, http.MethodGet, "team/transit/keys/"+signingRing, nil)["latest_version"], vault.Latest(t, signingRing); inner != 2.0 || outer != 1 {
		t.Errorf("got version %v in the namespace and %d outside it, want 2 and 1", inner, outer)
	}

	a := &auditor{stack: stack, token: vault.RootToken, config: stack.Config(0)}
	issueOnEachReplica(t, stack)
	a.wantClean(t, "in a namespace")

	i := newInsider(stack, insiderAddress)
	request := signRequest(1, signItem{Input: forgedInput("namespace")})
	stolen := []string{
		i.postAsRoot(t, "team/transit/sign/"+signingRing, request).RequestID,
		i.do(t, vault.RootToken, http.MethodPost, "transit/sign/"+signingRing, request, "X-Vault-Namespace", "team").RequestID,
	}
	issueOnEachReplica(t, stack)
	log := a.copyLog(t) // copy the log first, so that the records cover every signature in it
	got, exitCode := a.reconcile(t, log, a.copyRecords(t))
	for _, id := range stolen {
		reported := slices.ContainsFunc(got.Findings, func(f finding) bool {
			return f.Kind == "undeclared_signature" && (f.RequestID == id || slices.Contains(f.Requests, id))
		})
		if exitCode != exitFindings || !reported {
			t.Errorf("got exit code %d, want %d and a finding for request %s: %+v", exitCode, exitFindings, id, got.Findings)
		}
	}
}

// TestOpenBaoDeclaredAuditDevice checks what the manual says about a device in OpenBao's
// configuration. The API cannot disable it. Removing it from the configuration is not
// logged, but the device returns with a test entry and a new salt.
func TestOpenBaoDeclaredAuditDevice(t *testing.T) {
	harness.OnlyOnOpenBao(t)
	t.Parallel()
	stack := harness.New(t, &harness.Options{Audit: true, Times: &steadyKeyTimes, LogLevel: "error"})
	vault := stack.Vault
	status, out := vault.Do(t, vault.RootToken, http.MethodDelete, "sys/audit/file", nil)
	if status != http.StatusBadRequest || !strings.Contains(fmt.Sprint(out["errors"]), "configuration-managed") {
		t.Fatalf("disabling the device through the API: got %d %v, want a rejection", status, out)
	}
	issueOnEachReplica(t, stack)
	newAuditor(t, stack).wantClean(t, "after the rejected request")

	before := len(testutil.ReadFile(t, vault.AuditLog(t)))
	vault.DeclareAuditDevice(t, "")
	harness.Command{VaultToken: vault.RootToken}.Run(t, "vault", "check", "--config", stack.Config(0)).
		Want(t, exitFindings, "no audit device is enabled", "on OpenBao, declare the device in the server configuration")
	vault.DeclareAuditDevice(t, vault.AuditLog(t))
	log := string(testutil.ReadFile(t, vault.AuditLog(t))[before:])
	if strings.Count(log, `"path":"sys/audit/`) != 1 || !strings.Contains(log, `"path":"sys/audit/test"`) {
		t.Errorf("want sys/audit/test as the only entry about audit devices, got:\n%s", log)
	}
	issueOnEachReplica(t, stack)
	a := newAuditor(t, stack)
	got, _ := a.reconcile(t, a.copyLog(t), a.copyRecords(t))
	if !slices.ContainsFunc(got.Findings, func(f finding) bool { return strings.HasPrefix(f.RequestID, "salt:") }) {
		t.Errorf("the new salt was not reported: %+v", got.Findings)
	}
}
