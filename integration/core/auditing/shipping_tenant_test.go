package auditing_test

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
)

// TestOpenBaoTenantNightlyAudit follows docs/audit/hosts.md as a tenant. The unit's run includes
// the ticket, whose policies can be checked only with the job's login in the root namespace.
func TestOpenBaoTenantNightlyAudit(t *testing.T) {
	harness.OnlyOnOpenBao(t)
	t.Parallel()
	harness.NeedProgram(t, "jq", "jq")
	s := newSite(t)
	team := &tenant{vault: harness.NewVault(t), dir: t.TempDir(), issuer: "http://" + harness.FreeAddr(t)}
	team.vault.EnableAudit(t)
	harness.InstallVaultCommand(t, team.dir)
	team.askVaultTeam(t, `vault namespace create org; vault namespace create -namespace=org team
vault namespace create -namespace=org team2; vault secrets list -namespace=org/team2
vault write cubbyhole/private a=b`)
	message := doctest.Read(t, "docs/deploy/shared-vault.md")
	team.askVaultTeam(t, message.BlockWith(t, "X-Correlation-Id"))
	reply := team.askVaultTeam(t, message.BlockWith(t, "sys/audit-hash"))
	secretID := team.askVaultTeam(t, "vault unwrap -field=secret_id "+submatches(t, `wrapping_token: +(\S+)`, reply, 1)[0])
	team.install(t)

	s.vaultLog, s.records = team.vault.AuditLog(t), filepath.Join(team.dir, "records", "issuance.jsonl")
	s.install(t, filepath.Join(team.dir, "signet.yaml"), tenantNamespace)
	s.giveLogin(t, "SETUP_TOKEN", "", "--for auditor", "--for auditor --ticket")
	s.run(t, auditHost, s.guide.BlockWith(t, "$ROLE_ID"),
		"ROLE_ID="+submatches(t, `role_id +(\S+)`, reply, 1)[0], "SECRET_ID="+secretID).Want(t, 0)
	start := time.Now()
	token := team.issueToken(t)
	period := periodSince(start)

	// rsyslog's filter must select the same lines as the message's, which parses them.
	export := team.askVaultTeam(t, message.BlockWith(t, "jq ", "audit.log", "'"+s.vaultLog+"'"))
	s.awaitCopy(t, "the installation", "vault", testutil.TempFile(t, "export.log", export))
	s.awaitCopy(t, "the installation", "signet", s.records)
	for line := range readLineSet(t, s.glob(t, auditHost, "srv/logs/recent/*/vault.*")) {
		if !strings.Contains(export, line) {
			t.Errorf("the tenant received an entry that it does not need: %s", line)
		}
	}

	s.run(t, auditHost, s.guide.BlockWith(t, "audit check")).Want(t, 0, "arrives in", "arrive from")
	s.runNow(t, period).Want(t, exitClean, "no findings")
	s.run(t, auditHost, jobWithFlags).Want(t, 0)
	s.runUnit(t, "--all").Want(t, exitClean, "no findings") // without a period, this reads the whole log
	s.run(t, auditHost, s.auditing.BlockWith(t, "audit trace"), "TOKEN="+token).Want(t, 0, "SIGNED: Vault signed the token")
}
