package vault_test

import (
	"regexp"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil/doctest"
)

// TestAnotherSignerIsRevoked follows the manual from a finding to the token behind it.
func TestAnotherSignerIsRevoked(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	harness.NeedProgram(t, "jq", "jq")
	procedure := doctest.Read(t, "docs/incidents/vault-credentials.md").Section(t, "Another signer")
	in := newInstallation(t)
	in.initialize(t, false)
	in.issueToken(t)
	sign := "VAULT_TOKEN=" + in.asAdmin(t, "vault token create -field=token") + " vault write transit/sign/signet-es256 input=eA=="
	in.asAdmin(t, sign)

	out := in.asAdmin(t, "signet audit reconcile --vault-log "+in.vault.AuditLog(t)+" || true")
	hashed := regexp.MustCompile(`Vault token: .*accessor hmac-sha256:(\w+)`).FindStringSubmatch(out)
	if hashed == nil {
		t.Fatalf("the finding has no accessor:\n%s", out)
	}
	accessor := strings.TrimSpace(in.asAdmin(t, procedure.BlockWith(t, "audit-hash", "DIGITS", hashed[1])))
	in.asAdmin(t, procedure.BlockWith(t, "token revoke", "ACCESSOR", accessor))

	in.asAdmin(t, "if "+sign+"; then exit 1; fi")
}
