package setupcmd

import (
	"net/http"
	"path/filepath"
	"testing"

	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/expect"
)

func TestInitForAuditorChecksTheRole(t *testing.T) {
	const path = "auth/approle/role/signet-auditor"
	var (
		role       = vaultData(`{"token_policies":["signet-auditor"]}`)
		signing    = vaultData(`{"token_policies":["signet-auditor","signet-issuer"]}`)
		roleID     = vaultData(`{"role_id":"r"}`)
		rejected   = clitest.Respond(http.StatusBadRequest, `{"errors":["rejected"]}`)
		notMounted = clitest.Respond(http.StatusNotFound, `{"errors":["no handler for route"]}`)
	)

	for name, c := range map[string]struct {
		roleFile     string
		role, roleID http.Handler
		code         int
		want         string
	}{
		"role can sign":                   {"a", signing, roleID, clitest.ExitFailed, "the role has the policies"},
		"role is unreadable":              {"a", rejected, roleID, clitest.ExitFailed, "creating the auditor's role"},
		"role cannot be created":          {"a", notMounted, roleID, clitest.ExitFailed, "vault auth enable"},
		"RoleID is unreadable":            {"a", role, rejected, clitest.ExitFailed, "reading the RoleID"},
		"RoleID is outside the directory": {"../a", role, roleID, clitest.ExitUsage, "set auditor.vault.auth to"},
	} {
		t.Run(name, func(t *testing.T) {
			config, requested := tenantVault(t, "", map[string]http.Handler{
				path:                c.role,
				path + "/role-id":   c.roleID,
				path + "/secret-id": vaultData(`{"secret_id":"s","secret_id_accessor":"a"}`),
			})
			section := "auditor: {vault: {auth: {method: approle, role_id: {file: " + c.roleFile + "}, secret_id: {file: b}}}}\n"
			testutil.WriteFile(t, config, string(testutil.ReadFile(t, config))+section)

			archive, stderr := signet.Run(t, c.code, "init", "--for", "auditor", "--dir", filepath.Dir(config))
			clitest.WantContains(t, stderr, c.want)
			if c.code != clitest.ExitOK && (archive != "" || requested(path+"/secret-id")) {
				t.Error("the command failed, but created an archive or a SecretID")
			}
		})
	}
}

func TestSecondAuditorArchiveKeepsSettings(t *testing.T) {
	const path = "auth/approle/role/signet-auditor"
	for name, c := range map[string]struct {
		flags     []string
		secretIDs string
		want      []string // the configuration's name in each archive
	}{
		"ticket":                          {flags: []string{"--ticket"}, want: []string{"signet.yaml", "signet.yaml.new"}},
		"token":                           {secretIDs: `[]`, want: []string{"signet.yaml", "signet.yaml.new"}},
		"first archive from another host": {secretIDs: `["a"]`, want: []string{"signet.yaml.new"}},
	} {
		t.Run(name, func(t *testing.T) {
			config, _ := tenantVault(t, "", map[string]http.Handler{
				path:                vaultData(`{"token_policies":["signet-auditor"]}`),
				path + "/role-id":   vaultData(`{"role_id":"r"}`),
				path + "/secret-id": vaultData(`{"secret_id":"s","secret_id_accessor":"a","keys":` + c.secretIDs + `}`),

				path + "/secret-id-accessor/lookup": vaultData(`{"secret_id_accessor":"a"}`),
			})
			testutil.WriteFile(t, config, string(testutil.ReadFile(t, config))+"auditor: {vault: {auth: {method: approle, role_id: {file: a}, secret_id: {file: b}}}}\n")

			for _, want := range c.want {
				archive, _ := signet.Run(t, clitest.ExitOK, append([]string{"init", "--for", "auditor", "--dir", filepath.Dir(config)}, c.flags...)...)

				files := unpack(t, archive)
				for _, file := range []string{"signet.yaml", "signet.yaml.new"} {
					expect.Equal(t, "has "+file, files[file] != "", file == want)
				}
			}
		})
	}
}
