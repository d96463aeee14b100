package vault_test

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil/doctest"
)

// TestAnotherSignerIsRevoked follows the manual from a finding to the user behind it, who has
// several tokens and can log in again.
func TestAnotherSignerIsRevoked(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	procedure := doctest.Read(t, "docs/incidents/vault-credentials.md").Section(t, "Another signer")
	in := newInstallation(t)
	in.initialize(t, false)
	in.issueToken(t)
	const user = "auth/userpass/users/eve"
	in.vault.Must(t, http.MethodPut, "sys/policies/acl/careless", map[string]string{"policy": `path "transit/sign/*" { capabilities = ["update"] }`})
	in.vault.Must(t, http.MethodPost, "sys/auth/userpass", map[string]string{"type": "userpass"})
	in.vault.Must(t, http.MethodPost, user, map[string]string{"password": "secret", "token_policies": "careless"})

	const logIn = "vault write -field=token auth/userpass/login/eve password=secret"
	signWithNewToken := func() string {
		return "VAULT_TOKEN=" + strings.TrimSpace(in.asAdmin(t, logIn)) + " vault write transit/sign/signet-es256 input=eA=="
	}
	wantDenied := func(command string) { in.asAdmin(t, "if "+command+"\nthen exit 1; fi") }
	sign, signWithOther := signWithNewToken(), signWithNewToken()
	in.vault.Must(t, http.MethodPost, user, map[string]string{"token_type": "batch"})
	signWithBatch := signWithNewToken()
	in.asAdmin(t, sign+"\n"+signWithBatch)

	out := in.asAdmin(t, "signet audit reconcile --vault-log "+in.vault.AuditLog(t)+" || true")
	found := regexp.MustCompile(`(?s)entity ([\w-]+).*disable the Vault account.*--signer (\S+).*batch token.*revoke-all`).FindStringSubmatch(out)
	if found == nil {
		t.Fatalf("the findings lack a step:\n%s", out)
	}
	disable := procedure.BlockWith(t, "disabled=true", "ENTITY", found[1])
	in.asAdmin(t, disable)
	wantDenied(signWithOther)
	wantDenied(signWithBatch)
	wantDenied(logIn)

	revoke := procedure.BlockWith(t, "--signer", "sudo -E ", "", "ACCESSOR", found[2]+" --yes")
	in.asAdmin(t, revoke)
	wantDenied(revoke) // the token is gone
	in.asAdmin(t, "vault write identity/entity/id/"+found[1]+" disabled=false\n"+signWithOther)
	wantDenied(sign)
}
