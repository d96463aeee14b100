package auditing_test

import (
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
)

// An unattended audit has a stopped deployment's logs, and no Vault token.
type unattended struct {
	stack *harness.Stack
	token string // issued by the deployment
	log   string
}

func newUnattended(t *testing.T, initFlags ...string) *unattended {
	t.Helper()
	harness.OnlyOn(t, harness.Process) // in a container, Vault would log a different address
	stack := harness.New(t, &harness.Options{Audit: true, Times: &steadyKeyTimes, RetryOn503: true, InitFlags: initFlags})
	u := &unattended{stack: stack, token: stack.Signet(0).ClientCredentials(t, stack.Demo)}
	stack.Signet(0).Stop(t)
	u.log = newAuditor(t, stack).copyLog(t)
	return u
}

// newRole creates an AppRole, and returns the value of auditor.vault.auth for it.
func (u *unattended) newRole(t *testing.T, name, ttl string) string {
	t.Helper()
	vault, path := u.stack.Vault, "auth/approle/role/"+name
	vault.Must(t, http.MethodPost, path, map[string]any{
		"token_policies": "signet-auditor", "token_no_default_policy": true, "token_ttl": ttl, "token_max_ttl": ttl,
	})
	return appRoleAuth(t, vault.Must(t, http.MethodGet, path+"/role-id", nil)["role_id"], vault.Must(t, http.MethodPost, path+"/secret-id", nil)["secret_id"])
}

func appRoleAuth(t *testing.T, roleID, secretID any) string {
	t.Helper()
	return fmt.Sprintf("{method: approle, role_id: {file: %q}, secret_id: {file: %q}}",
		testutil.TempFile(t, "role_id", fmt.Sprint(roleID)), testutil.TempFile(t, "secret_id", fmt.Sprint(secretID)))
}

// configFlag returns --config for an auditor with the given credentials. Its requests receive
// the status that intercept returns, or reach Vault if that is zero.
func (u *unattended) configFlag(t *testing.T, auth string, intercept func(path string) int) string {
	t.Helper()
	text := proxyVault(t, string(testutil.ReadFile(t, u.stack.Config(0))), func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
		if status := intercept(r.URL.Path); status != 0 {
			http.Error(w, `{"errors":["permission denied"]}`, status)
			return
		}
		forward.ServeHTTP(w, r)
	})
	path := filepath.Join(filepath.Dir(u.stack.Config(0)), strings.ReplaceAll(t.Name(), "/", "-")+".yaml")
	testutil.WriteFile(t, path, text+"\nauditor: {vault: {auth: "+auth+"}}\n")
	return "--config=" + path
}

func forwardAll(string) int { return 0 }

// countRequests forwards every request, and counts those whose path ends in suffix.
func countRequests(suffix string, n *atomic.Int32) func(string) int {
	return func(path string) int {
		if strings.HasSuffix(path, suffix) {
			n.Add(1)
		}
		return 0
	}
}

func denyLookups(path string) int {
	if strings.HasSuffix(path, "/lookup-self") {
		return http.StatusForbidden
	}
	return 0
}

func (u *unattended) audit(t *testing.T, args ...string) harness.Result {
	t.Helper()
	command := harness.Command{Program: harness.SignetForCommands(t), Env: []string{"VAULT_ADDR=http://" + harness.FreeAddr(t)}}
	return command.Run(t, slices.Concat([]string{"audit"}, args, []string{"--vault-log", u.log})...)
}

// The log includes `vault init`, so it is clean only if the auditor can have Vault hash values.
func TestAuditorLogin(t *testing.T) {
	t.Parallel()
	u := newUnattended(t)
	auth := u.newRole(t, "signet-auditor", "1h")
	u.audit(t, "reconcile", "--config", u.stack.Config(0)).Want(t, 1, "no Vault token")

	t.Run("each command", func(t *testing.T) {
		var revoked atomic.Int32
		config := u.configFlag(t, auth, countRequests("/revoke-self", &revoked))
		u.audit(t, "reconcile", config).Want(t, exitClean)
		u.audit(t, "trace", config, u.token).Want(t, exitClean, "signature is valid")
		if got := u.audit(t, "report", config, "--reconcile", "--format=json").Want(t, exitClean).Stdout; strings.Contains(got, "could not be read") {
			t.Errorf("the report did not read the keys:\n%s", got)
		}
		if got := revoked.Load(); got != 3 {
			t.Errorf("three commands revoked %d tokens", got)
		}
		newAuditor(t, u.stack).wantClean(t, "the auditor's role and logins")
	})
	t.Run("the user's token wins", func(t *testing.T) {
		config := u.configFlag(t, appRoleAuth(t, "unknown", "wrong"), forwardAll)
		harness.Command{VaultToken: newAuditor(t, u.stack).token}.Run(t, "audit", "reconcile", config, "--vault-log", u.log).
			Want(t, exitClean, "VAULT_TOKEN instead of auditor.vault.auth")
	})
	t.Run("a replica needs no files", func(t *testing.T) {
		harness.Command{}.Run(t, "serve", "--check", u.configFlag(t, "{method: token_file, token_file: absent}", forwardAll)).Want(t, 0)
	})
	t.Run("policy without lookup", func(t *testing.T) {
		u.audit(t, "reconcile", u.configFlag(t, auth, denyLookups)).Want(t, exitClean)
	})
	for _, request := range []string{"login", "file", "audit"} {
		t.Run("election at "+request, func(t *testing.T) {
			t.Parallel()
			start := sync.OnceValue(time.Now)
			config := u.configFlag(t, auth, func(path string) int {
				if strings.HasSuffix(path, "/"+request) && time.Since(start()) < 4*time.Second {
					return http.StatusServiceUnavailable
				}
				return 0
			})
			if got := u.audit(t, "reconcile", config).Want(t, exitClean).Stdout; strings.Contains(got, "could not check") {
				t.Errorf("a check was skipped:\n%s", got)
			}
		})
	}
	t.Run("outlasts its tokens", func(t *testing.T) {
		t.Parallel()
		var logins atomic.Int32
		config := u.configFlag(t, u.newRole(t, "brief", "3s"), countRequests("/login", &logins))
		cmd := exec.CommandContext(t.Context(), harness.SignetForCommands(t), "audit", "reconcile", config, "--vault-log=-")
		cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
		stdin, err := cmd.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		harness.Eventually(t, time.Minute, "a third login", func() bool { return logins.Load() >= 3 })
		_, _ = stdin.Write(testutil.ReadFile(t, u.log)) // Wait reports an early exit
		_ = stdin.Close()
		if err := cmd.Wait(); err != nil {
			t.Error(err)
		}
	})
}

// An unhashed log of a quiet period needs no token, so only the failed login can fail the run.
func TestFailedAuditorLoginIsNotClean(t *testing.T) {
	t.Parallel()
	u := newUnattended(t, "--dedicated-mount")
	since := "--since=" + readRecords(t, u.stack.Records(0))[0].Time
	u.audit(t, "reconcile", "--config", u.stack.Config(0), since).Want(t, exitClean)
	newInsider(u.stack, "127.0.0.1").sign(t, u.stack.Vault.RootToken, "forged")
	misused := &unattended{log: newAuditor(t, u.stack).copyLog(t)}

	const failed = "the login with auditor.vault.auth"
	for name, auth := range map[string]string{
		"rejected":                 appRoleAuth(t, "unknown", "wrong"),
		"missing file":             "{method: jwt, role: signet-auditor, jwt_file: absent}",
		"expired token on OpenBao": fmt.Sprintf("{method: token_file, token_file: %q}", testutil.TempFile(t, "token", u.stack.Vault.NewToken(t, "default"))),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := u.configFlag(t, auth, denyLookups)
			u.audit(t, "reconcile", config, since, "-o=json").Want(t, 1, failed, "not_proven")
			u.audit(t, "report", config, since, "--format=json").Want(t, 1, failed, "not_proven")
			u.audit(t, "trace", config, u.token).Want(t, 1, failed, "SIGNED")
			misused.audit(t, "reconcile", config, since, "-o=json").Want(t, exitFindings, failed, "undeclared_signature")
			harness.Command{}.Run(t, "audit", "report", config, "--format=json").Want(t, 1, failed, "Key ages could not be read")
		})
	}
}
