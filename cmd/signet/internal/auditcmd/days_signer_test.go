package auditcmd

import (
	"html"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/auditor/vaultlog/vaultlogtest"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/expect"
)

const (
	incidentLink = "docs/incidents/vault-credentials.md#"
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

			for command, out := range outputs {
				expect.Equal(t, command+" links the procedure", strings.Contains(out, incidentLink), test.incident || command != "days")
			}
			for pattern, want := range map[string]bool{
				`disable the Vault account|did not expect that signer`: test.incident,
				`(?i)provide (the|its) records|restore any lost`:       test.restore,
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

// wantInOrder checks that out contains each of the texts, in the given order.
func wantInOrder(t *testing.T, out string, texts ...string) {
	t.Helper()
	rest := out
	for _, text := range texts {
		var found bool
		if _, rest, found = strings.Cut(rest, text); !found {
			t.Fatalf("%q is missing or out of order in:\n%s", text, out)
		}
	}
}

// The commands log out all users, so advice precedes them. They do not end an incident, so advice
// follows them too.
var lastCommands = []string{"signet sessions revoke-all --config signet.yaml", "signet keys revoke --all --config signet.yaml", "jwts"}

func TestFindingPrintsFirstCommands(t *testing.T) {
	const bySigner = "signet vault secret-id revoke --signer hmac-sha256:"
	for name, test := range map[string]struct {
		signer vaultlogtest.Identity
		want   []string
	}{
		"root token":    {manualToken("root"), []string{"disable the Vault account", "#another-signer", "logs out all users", bySigner}},
		"unlisted role": {vaultlogtest.Identity{Role: "site-b"}, []string{"provide its records", "disable the Vault account", bySigner}},
		"replica":       {vaultlogtest.Identity{}, []string{"the records of all replicas", "stops any replica", "There is no command"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCollector(t, 2)
			c.appendTo("signet.yaml", "  roles: [signet-issuer]\n")
			c.forgeAs(test.signer, march(2, 15))
			c.night(3, clitest.ExitFound, "clean open")

			for _, out := range []string{c.audit(clitest.ExitFound, "reconcile"+onlyMarch2), c.reportOfMarch2(clitest.ExitFound)} {
				wantInOrder(t, out, append(test.want, lastCommands...)...)
			}
		})
	}
}

func TestAlarmPrintsFirstCommands(t *testing.T) {
	withWatch(t, func(h *watchedHost) {
		h.signAs(administrator)
		h.pass(40 * time.Second)

		out := h.audit(clitest.ExitFound, "status")
		wantInOrder(h.t, out, append([]string{"MISUSE", "disable the Vault account", "revoke --signer hmac-sha256:"}, lastCommands...)...)
		clitest.WantContains(h.t, h.audit(clitest.ExitFound, "status -o json"), `"command": "signet vault secret-id revoke --signer`)

		h.signLikeReplica()
		h.pass(5 * time.Minute)

		out, _, _ = strings.Cut(h.audit(clitest.ExitFound, "status"), "MISUSE")
		wantInOrder(h.t, out, append([]string{"UNEXPLAINED", "check its shipper"}, lastCommands...)...)
	})
}
