package auditcmd

import (
	"html"
	"regexp"
	"testing"
	"time"

	"signet/auditor/vaultlog/vaultlogtest"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
)

const (
	incidentLink = "docs/incidents/vault-credentials.md#stolen-credentials-or-compromised-host"
	onlyMarch2   = " --since 2026-03-02 --until 2026-03-03"
)

func manualToken(policy string) vaultlogtest.Identity {
	return vaultlogtest.Identity{DisplayName: "token", Policies: []string{policy}}
}

// forgeAs adds a signature without a record, and returns its lines.
func (c *collector) forgeAs(signer vaultlogtest.Identity, at time.Time) *chunk {
	c.now, c.identity = at, signer
	c.sign("Zm9yZ2Vk", "forged")
	lines := &chunk{"vault.active", c.vaultLog.String(), at, at}
	c.chunks = append(c.chunks, lines)
	c.vaultLog.Reset()
	return lines
}

// reportOfMarch2 returns the report's page, with its text unescaped.
func (c *collector) reportOfMarch2(wantCode int) string {
	c.t.Helper()
	c.audit(wantCode, "report --reconcile --out report.html"+onlyMarch2)
	return html.UnescapeString(string(testutil.ReadFile(c.t, "report.html")))
}

func TestAdviceDependsOnSigner(t *testing.T) {
	type signers = []vaultlogtest.Identity
	replica, root := vaultlogtest.Identity{}, manualToken("root")
	for name, test := range map[string]struct {
		signers                 signers
		incident, restore, role bool
	}{
		"replica":         {signers: signers{replica}, restore: true},
		"root token":      {signers: signers{root}, incident: true},
		"both":            {signers: signers{replica, root}, incident: true, restore: true},
		"user":            {signers: signers{{DisplayName: "userpass-ada", User: "ada", Policies: []string{"admin"}}}, incident: true},
		"unlisted role":   {signers: signers{{Role: "site-b"}}, incident: true, restore: true, role: true},
		"issuer's policy": {signers: signers{manualToken("signet-issuer")}, incident: true, restore: true, role: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCollector(t, 2)
			c.appendTo("signet.yaml", "  roles: [signet-issuer]\n")
			for _, signer := range test.signers {
				c.forgeAs(signer, march(2, 15))
			}

			outputs := map[string]string{
				"days":      c.night(3, clitest.ExitFound, "clean open"),
				"reconcile": c.audit(clitest.ExitFound, "reconcile"+onlyMarch2),
				"JSON":      c.audit(clitest.ExitFound, "reconcile -o json"+onlyMarch2),
				"report":    c.reportOfMarch2(clitest.ExitFound),
			}

			for pattern, want := range map[string]bool{
				incidentLink: test.incident,
				`(?i)provide (the|its) records|restore any lost`: test.restore,
				`auditor\.roles`: test.role,
			} {
				for command, out := range outputs {
					if got := regexp.MustCompile(pattern).MatchString(out); got != want {
						t.Errorf("%s matches %q = %t, want %t", command, pattern, got, want)
					}
				}
			}
		})
	}
}

func TestDeletedSignatureStillLeadsToIncident(t *testing.T) {
	c := newCollector(t, 2)
	c.appendTo("signet.yaml", "  roles: [signet-issuer]\n")
	lines := c.forgeAs(manualToken("root"), march(2, 15))
	c.night(3, clitest.ExitFound, "clean open")

	lines.arrives = never
	out := c.night(3, clitest.ExitFound, "clean open")

	clitest.WantContains(t, out, "clean now", incidentLink, "accessor hmac-sha256:")
}
