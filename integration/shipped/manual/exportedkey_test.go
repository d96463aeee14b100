package manual

import (
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"signet/integration/harness"
	"signet/testutil"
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

	keyOperator := in.asKeyOperator(t)
	keyOperator.run(t, confirmed(section.BlockWith(t, "signet keys revoke")))
	in.renameKey(t, func(config string) string {
		name := regexp.MustCompile(`name: [\w-]+`).FindString(section.BlockWith(t, "rings:"))
		return doctest.Replace(t, "signet.yaml", config, "name: "+signingKey, name)
	})

	in.host.Refresh(t, in.loginService, refresh).Want(t, http.StatusOK)
	if in.host.Active(t, in.Demo, access) || slices.Contains(in.host.KIDs(t), kid) {
		t.Error("the exported key is still accepted or published")
	}
	keyOperator.run(t, "signet keys revoke --all --dry-run") // the policy covers the new ring
	in.checkKeyGone(t, access)
	in.checkClients(t, section)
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

func TestExportedProfileKeyRunbook(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	in := newIncident(t, false)
	in.reconfigure(t, func(config string) string { return config + "jwts: [{name: bot, key: old-key, claims: {iss: bot}}]\n" })
	clients := string(testutil.ReadFile(t, filepath.Join(in.term.dir, "clients.yaml")))
	in.write(t, "clients.yaml", doctest.Replace(t, "clients.yaml", clients, "id: demo\n", "id: demo\n    jwts: [bot]\n"))
	in.write(t, "secret", in.Demo.Secret)
	in.term.run(t, "signet vault init")
	in.Vault.Configure(t, "old-key", map[string]any{"exportable": true})

	in.renameKey(t, func(config string) string { return doctest.Replace(t, "signet.yaml", config, "old-key", "new-key") })

	in.term.awaitOutput(t, "signet token --jwt bot --client demo --client-secret-file secret --issuer "+in.host.URL, "exit code 0")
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
	return in.withToken(in.Vault.NewToken(t, "signet-operator"))
}

// asKeyOperator returns a terminal whose token has only the signet-key-operator policy.
func (in *incident) asKeyOperator(t *testing.T) terminal {
	t.Helper()
	return in.withToken(in.Vault.NewToken(t, "signet-key-operator"))
}

func (in *incident) withToken(token string) terminal {
	term := in.term
	term.env = slices.Concat(term.env, []string{"VAULT_TOKEN=" + token})
	return term
}
