package manual

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"signet/integration/harness"
)

// TestOffboardingRunbook removes an administrator who has kept, for each role, a SecretID and a
// token whose own SecretID is used up. They log in again before each step.
func TestOffboardingRunbook(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	in := newIncident(t, false)
	before := in.host.ClientCredentials(t, in.Demo)
	in.term.run(t, "signet init --dir . --for auditor > auditor.tar")
	section := in.page.Section(t, "Offboard a Vault administrator")

	var accessors []string
	for _, role := range []string{"issuer", "keeper", "auditor"} {
		path := "auth/approle/role/signet-" + role
		roleID := fmt.Sprint(in.Vault.Must(t, http.MethodGet, path+"/role-id", nil)["role_id"])
		spent := in.Vault.Must(t, http.MethodPost, path+"/secret-id", map[string]any{"num_uses": 1, "metadata": `{"host":"laptop"}`})
		in.attacker.vaultTokens[role] = []string{in.Vault.Login(t, roleID, fmt.Sprint(spent["secret_id"]))}

		kept := in.Vault.Must(t, http.MethodPost, path+"/secret-id", map[string]any{"metadata": `{"host":"desktop"}`})
		in.attacker.logins[role] = vaultLogin{body: map[string]string{"role_id": roleID, "secret_id": fmt.Sprint(kept["secret_id"])}}
		accessor := fmt.Sprint(kept["secret_id_accessor"])
		if listed := in.term.run(t, section.BlockWith(t, "secret-id list")); !strings.Contains(listed, accessor) {
			t.Fatalf("the %s's SecretID is not listed:\n%s", role, listed)
		}
		section.Text = strings.ReplaceAll(section.Text, strings.ToUpper(role)+"_ACCESSOR", accessor)
		accessors = append(accessors, accessor)
	}
	wantText(t, "the lookup", in.term.run(t, section.BlockWith(t, "/lookup")), "creation_time")

	audits := func() bool {
		return in.attacker.request(t, "auditor", http.MethodGet, "transit/keys/"+signingKey, nil) != nil
	}
	in.attacker.wantAccess(t, "MAC secret, key management, signing")
	if !audits() {
		t.Fatal("the auditor's credentials do not work beforehand")
	}

	in.term.checkStderr = nil // step 3 warns that the host "desktop" is locked out
	prompts := regexp.MustCompile(`signet .* (revoke|rotate) .*\n`)
	for _, block := range section.Blocks() {
		in.attacker.act(t)
		if strings.Contains(block, "lease revoke") { // which a shared mount may rule out
			in.attacker.wantAccess(t, "")
		}
		in.term.run(t, prompts.ReplaceAllStringFunc(block, confirmed))
	}

	in.awaitNewKey(t, before)
	in.attacker.wantAccess(t, "")
	if audits() {
		t.Error("the auditor's credentials still work")
	}

	listed := in.term.run(t, section.BlockWith(t, "secret-id list"))
	for _, accessor := range accessors {
		wantNoText(t, "the final list", listed, accessor)
	}
	in.checkClients(t, section)
}

func TestOffboardingRunbookForUser(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	in := newIncident(t, false)
	section := in.page.Section(t, "Offboarding")
	const subject, otherSubject = "user:alice@example.com", "alice@example.com"
	_, hers := in.host.StartSession(t, in.loginService, subject)
	in.host.StartSession(t, in.loginService, otherSubject)

	out := in.term.run(t, confirmed(section.BlockWith(t, "revoke --email")))
	section.SampleOf(t, "revoke --email", "user:alice", subject, "okta:00u4d", otherSubject).WantSamples(t, out)
	in.host.Refresh(t, in.loginService, hers).Want(t, http.StatusBadRequest)

	_, withoutAddress := in.host.StartSession(t, in.loginService, "user:alice")
	section.Text = strings.ReplaceAll(section.Text, "SUBJECT", "user:alice")
	in.term.run(t, inlineCommand(t, section, "signet sessions revoke --subject")+" --yes")
	in.host.Refresh(t, in.loginService, withoutAddress).Want(t, http.StatusBadRequest)
	in.checkClients(t, section)
}
