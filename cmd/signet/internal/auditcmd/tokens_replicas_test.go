package auditcmd

import (
	"strings"
	"testing"

	"signet/cmd/signet/internal/cli"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/realtest"
)

const (
	secondIsMissing = "warning: tokens may be missing: replica signet-2 has no records"
	listReplicas    = "to check that none is missing"
)

// addSettings appends to the fixture's signet.yaml.
func (f *auditFixture) addSettings(text string) {
	f.t.Helper()
	f.writeFile("signet.yaml", string(testutil.ReadFile(f.t, "signet.yaml"))+text+"\n")
}

func TestTokensNamesReplicas(t *testing.T) {
	const both = "auditor: {replicas: [signet-1, signet-2]}"

	for name, c := range map[string]struct {
		settings, flags string
		wantCode        int
		wantMissing     bool
		wantAdvice      bool
	}{
		"no list":               {wantAdvice: true},
		"complete setting":      {settings: "auditor: {replicas: [signet-1]}"},
		"setting only warns":    {settings: both, wantMissing: true},
		"flag fails":            {flags: "--replicas signet-1,signet-2", wantCode: clitest.ExitFailed, wantMissing: true},
		"flag replaces setting": {settings: both, flags: "--replicas signet-1"},
		"totals":                {flags: "--replicas signet-2 --by client", wantCode: clitest.ExitFailed, wantMissing: true},
		"beside a short period": {flags: "--replicas signet-2 --month 2026-03", wantCode: clitest.ExitFailed, wantMissing: true},
		"jti that is found":     {flags: "--replicas signet-2 --jti jti-2"},
		"jti that is not found": {settings: both, flags: "--jti other", wantCode: clitest.ExitFailed, wantMissing: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newAuditFixture(t, unhashedLog)
			f.writeLogs()
			f.addSettings(c.settings)

			_, stderr := signet.Run(t, c.wantCode, strings.Fields("audit tokens --records records* "+c.flags)...)

			clitest.WantContains(t, stderr, "replicas: signet-1")
			expect.Equal(t, "warns of signet-2", strings.Contains(stderr, secondIsMissing), c.wantMissing)
			expect.Equal(t, "asks for a list", strings.Contains(stderr, listReplicas), c.wantAdvice)
		})
	}
}

func TestBrokenChainDoesNotHideMissingReplica(t *testing.T) {
	for _, command := range []string{"tokens", "report --format csv"} {
		t.Run(command, func(t *testing.T) {
			f := newAuditFixture(t, unhashedLog)
			f.writeFile("edited", strings.Replace(f.records.Text(), "jti-2", "jti-9", 1))

			_, stderr := signet.Run(t, clitest.ExitFound, strings.Fields("audit "+command+" --records edited --replicas signet-1,signet-2")...)

			clitest.WantContains(t, stderr, secondIsMissing)
		})
	}
}

// An unset shell variable must not disable the check.
func TestTokensRejectsEmptyReplicas(t *testing.T) {
	t.Parallel()
	for _, flag := range []string{"--replicas=", "--replicas=a,,b"} {
		_, stderr := signet.Run(t, clitest.ExitUsage, "audit", "tokens", "--records", "never-opened", flag)
		clitest.WantContains(t, stderr, "--replicas", "empty")
	}
}

func TestTokensWithRecordsNeedsNoConfiguration(t *testing.T) {
	for flags, wantNote := range map[string]bool{
		"":                      false,
		"--config missing.yaml": true,
		"--config broken.yaml":  true,
		"--config broken.yaml --replicas signet-1": false,
	} {
		t.Run(flags, func(t *testing.T) {
			if flags == "" { // the command would fall back to that file
				realtest.Need(t, cli.IsMissing(cli.InstalledConfig), "a machine without "+cli.InstalledConfig)
			}
			records := newAuditFixture(t, unhashedLog).records.Text()
			t.Chdir(clitest.NewDir(t, map[string]string{"records": records, "broken.yaml": "issuer: ["}))

			_, stderr := signet.Run(t, clitest.ExitOK, strings.Fields("audit tokens --records records "+flags)...)

			expect.Equal(t, "has a note", strings.Contains(stderr, "auditor.replicas is not checked"), wantNote)
		})
	}
}

func TestTokensFailsIfItReadsOnlyThisHost(t *testing.T) {
	f := newAuditFixture(t, unhashedLog)
	f.writeFile("issuance.jsonl", f.records.Text())
	f.addSettings("audit: {file: issuance.jsonl}")

	stdout, stderr := signet.Run(t, clitest.ExitFailed, "audit", "tokens")
	clitest.WantContains(t, stdout, "jti-4")
	clitest.WantContains(t, stderr, "tokens may be missing", "name the files to list with --records")

	signet.Run(t, clitest.ExitOK, "audit", "tokens", "--records", "issuance.jsonl")
	signet.Run(t, clitest.ExitOK, "audit", "tokens", "--jti", "jti-4")
}

func TestTokensFailsIfNothingNamesTheRecords(t *testing.T) {
	newAuditFixture(t, unhashedLog)

	_, stderr := signet.Run(t, clitest.ExitUsage, "audit", "tokens")

	clitest.WantContains(t, stderr, "specify the issuance records with --records")
}
