package auditcmd

import (
	"os"
	"testing"

	"signet/auditor/vaultlog/vaultlogtest"
	"signet/cmd/signet/internal/clitest"
)

// Without the job's checks, a command that an operator types could close a day as clean.
func TestSettingsApplyUnlessFlagsAreGiven(t *testing.T) {
	for name, tc := range map[string]struct {
		setting, flag string
		code          int
		want          string
	}{
		"replicas":     {"replicas: [app1]", "--replicas signet-1", clitest.ExitFailed, "signet-1"},
		"roles":        {"roles: [other]", "--role agent", clitest.ExitFound, "other_login"},
		"seen":         {`seen: [honest.log, "api*.log"]`, "--seen honest.log", clitest.ExitFound, "unknown_token"},
		"missing seen": {"seen: [honest.log, typo.log]", "--seen honest.log", clitest.ExitUsage, "auditor.seen: no file matches typo.log"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCollector(t, 1)
			if name == "roles" {
				c.identity = vaultlogtest.Identity{Role: "agent"}
			}
			c.must(c.log.Request(vaultlogtest.Request{Time: march(1, 15), Path: "auth/token/renew-self", Requester: c.identity}))
			c.chunks = append(c.chunks, &chunk{"vault.active", c.vaultLog.String(), march(1, 15), march(1, 15)})
			c.deliver(march(2, 3))
			c.writeFile("honest.log", `{"time":"2026-03-01T12:00:01Z","iss":"https://tokens.example.com","jti":"jti-1"}`+"\n")
			c.writeFile("api.log", `{"time":"2026-03-01T20:00:00Z","iss":"https://tokens.example.com","jti":"AAAAAAAAAAAAAAAAAAAAAA"}`+"\n")
			c.appendTo("signet.yaml", "  "+tc.setting+"\n")

			const reconcile = "reconcile --since 2026-03-01T11:00:00Z --until 2026-03-02"
			for _, line := range []string{reconcile, "days --until 2026-03-02"} {
				clitest.WantContains(t, c.audit(tc.code, line), tc.want)
			}
			c.audit(clitest.ExitOK, reconcile+" "+tc.flag)
		})
	}
}

func TestSeenSettingNeedsNoVaultLogForReport(t *testing.T) {
	c := newCollector(t, 1)
	c.deliver(march(2, 3))
	c.configure("vault_log:", "# vault_log:")
	c.appendTo("signet.yaml", "  seen: [absent.log]\n")
	clitest.WantContains(t, c.audit(clitest.ExitFailed, "report --format json"), `"verdict": "not_compared"`)
}

func TestSeenSettingSkipsNoUnreadableDirectory(t *testing.T) {
	c := newCollector(t, 1)
	c.deliver(march(2, 3))
	c.must(os.MkdirAll("gateways/a", 0o700))
	c.writeFile("gateways/a/access.log", `{"time":"2026-03-01T12:00:01Z","iss":"https://tokens.example.com","jti":"jti-1"}`+"\n")
	c.must(os.Symlink("b", "gateways/b")) // unlike a denied permission, a loop also stops root
	c.appendTo("signet.yaml", "  seen: [gateways/*/access.log]\n")
	for _, line := range []string{"days --until 2026-03-02", "check --wait 0s"} {
		clitest.WantContains(t, c.audit(clitest.ExitFailed, line), "auditor.seen: cannot search gateways/b")
	}
}
