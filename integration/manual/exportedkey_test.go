package manual

import (
	"net/http"
	"regexp"
	"slices"
	"testing"

	"signet/integration/harness"
	"signet/testutil/doctest"
)

const exportedSection = "Replace an exported key"

func TestExportedRingRunbook(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	in := newIncident(t, false)
	section := in.page.Section(t, exportedSection)
	access, refresh := in.host.StartSession(t, in.loginService, "user:alice")
	kid := harness.KID(t, access)
	in.Vault.Configure(t, signingKey, map[string]any{"exportable": true})

	keyOperator := in.term.withVault(in.Vault, in.Vault.NewToken(t, "signet-key-operator"))
	keyOperator.run(t, confirmed(section.BlockWith(t, "signet keys revoke")))
	in.renameKey(t, func(config string) string {
		name := regexp.MustCompile(`name: [\w-]+`).FindString(section.BlockWith(t, "rings:"))
		return doctest.Replace(t, "signet.yaml", config, "name: "+signingKey, name, "revoked_kids: []", `revoked_kids: ["`+kid+`"]`)
	})

	in.host.Refresh(t, in.loginService, refresh).Want(t, http.StatusOK)
	if in.host.Active(t, in.Demo, access) || slices.Contains(in.host.KIDs(t), kid) {
		t.Error("the exported key is still accepted or published")
	}
	keyOperator.run(t, "signet keys revoke --all --dry-run") // the policy covers the new ring
}

func TestExportedMACKeyRunbook(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	in := newIncident(t, false)
	_, refresh := in.host.StartSession(t, in.loginService, "user:alice")
	in.Vault.Configure(t, macKey, map[string]any{"exportable": true})

	in.term.checkStderr = nil // the logout warns that the key needs a new name
	in.logOutAllUsers(t)
	in.renameKey(t, func(config string) string {
		return config + in.page.Section(t, exportedSection).BlockWith(t, "mac_key")
	})

	in.host.Refresh(t, in.loginService, refresh).Want(t, http.StatusBadRequest)
	_, refresh = in.host.StartSession(t, in.loginService, "user:alice")
	in.host.Refresh(t, in.loginService, refresh).Want(t, http.StatusOK)
}

// renameKey follows the steps after the revocation of an exported key.
func (in *incident) renameKey(t *testing.T, rename func(config string) string) {
	t.Helper()
	section := in.page.Section(t, exportedSection)
	for _, step := range inPageOrder(t, section, []pageAction{
		{"Rename the ring", func() { in.reconfigure(t, rename) }},
		{"signet vault init", func() { in.asOperator(t).run(t, section.BlockWith(t, "signet vault init")) }},
		{"Restart all replicas", func() { in.Restart(t, in.host) }},
	}) {
		step.run()
	}
}

// asOperator returns a terminal whose token has only the signet-operator policy.
func (in *incident) asOperator(t *testing.T) terminal {
	t.Helper()
	policy := doctest.Read(t, "deploy/vault/operator.hcl").Text
	in.Vault.Must(t, http.MethodPut, "sys/policies/acl/signet-operator", map[string]string{"policy": policy})
	return in.term.withVault(in.Vault, in.Vault.NewToken(t, "signet-operator"))
}
