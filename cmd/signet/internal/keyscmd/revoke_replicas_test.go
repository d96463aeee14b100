package keyscmd

import (
	"strings"
	"testing"

	"github.com/alicebob/miniredis/v2"

	"signet/cmd/signet/internal/clitest"
	"signet/redis/redisstate"
	"signet/testutil"
)

func TestRevokeNamesReplicasThatKeepTheKey(t *testing.T) {
	f := newKeysFixture(t)
	kid := f.kids(t)["es"][1]
	paris := miniredis.RunT(t)
	parisConfig := testutil.TempFile(t, "paris.yaml", strings.ReplaceAll(string(testutil.ReadFile(t, f.Config)), f.Redis.Addr(), paris.Addr()))
	args := []string{"revoke", "--yes", "--kid=" + kid, "--config", parisConfig}
	reportBerlin, reportParis := clitest.NewReporter(t, f.Redis), clitest.NewReporter(t, paris)

	reportBerlin(redisstate.Report{Name: "berlin", Rings: map[string][]string{"es": {kid}}})
	reportParis(redisstate.Report{Name: "paris", Rings: map[string][]string{"es": {}}})
	f.runKeys(t, clitest.ExitFailed, args, "have not dropped the keys: berlin")
	f.wantRevoked(t, kid, true)

	reportBerlin(redisstate.Report{Name: "berlin", Rings: map[string][]string{"es": {}}})
	f.runKeys(t, clitest.ExitOK, args, "have dropped the keys: paris, berlin")
}

func TestRevokeFailsIfConfigurationLacksAKey(t *testing.T) {
	profiles := map[string]redisstate.ProfileKey{"release-bot": {Key: "github-app"}}
	for name, c := range map[string]struct {
		settings string
		report   redisstate.Report
		code     int
		want     string
	}{
		"ring":               {report: redisstate.Report{Rings: map[string][]string{"es": {}, "rs": {}}}, code: clitest.ExitFailed, want: "rs (at app1)"},
		"profile":            {report: redisstate.Report{Rings: map[string][]string{}, Profiles: profiles}, code: clitest.ExitFailed, want: "github-app (at app1)"},
		"configured profile": {report: redisstate.Report{Rings: map[string][]string{}, Profiles: profiles}, settings: profileSettings},
	} {
		t.Run(name, func(t *testing.T) {
			f := newKeysFixture(t)
			f.addSettings(t, c.settings)
			kid := f.kids(t)["es"][1]
			c.report.Name = "app1"
			report := clitest.NewReporter(t, f.Redis)

			for _, flag := range []string{"--dry-run", "--yes"} {
				report(c.report)
				f.runKeys(t, c.code, []string{"revoke", "--all", flag}, c.want)
			}
			f.wantRevoked(t, kid, true)
		})
	}
}

// A rehearsal must not pass on a machine where the revocation would fail.
func TestDryRunOfRevokeFailsWithoutRedis(t *testing.T) {
	for _, flags := range []string{"--all", "--version 1"} {
		t.Run(flags, func(t *testing.T) {
			f := newKeysFixture(t)
			f.Redis.SetError("ERR unavailable")

			f.runKeys(t, clitest.ExitFailed, strings.Fields("revoke --dry-run "+flags), "cannot confirm the revocation", "ERR unavailable")
		})
	}
}

// After a restore, a new key has taken the lost key's version number and its record in Redis.
func TestRevokeAllFailsIfReplicasKeepALostKey(t *testing.T) {
	lost := strings.Repeat("A", 43)
	remedy := "--kid " + lost + "\n"
	for name, c := range map[string]struct {
		flags, reported, settings string
		wantRemedy                bool
	}{
		"all":             {flags: "--all --yes", reported: lost, wantRemedy: true},
		"dry run":         {flags: "--all --dry-run", reported: lost, wantRemedy: true},
		"retry":           {flags: "--ring es --all --version 1 --yes", reported: lost, wantRemedy: true},
		"one version":     {flags: "--ring es --version 1 --yes", reported: lost},
		"already revoked": {flags: "--all --dry-run", reported: lost, settings: "keys: {revoked_kids: [" + lost + "]}\n"},
		"not a kid":       {flags: "--all --yes", reported: "$(date)"},
		"the remedy":      {flags: "--kid " + lost + " --dry-run", reported: lost},
	} {
		t.Run(name, func(t *testing.T) {
			f := newKeysFixture(t)
			f.addSettings(t, c.settings)
			f.RecordKID(t)
			clitest.NewReporter(t, f.Redis)(redisstate.Report{Name: "app1", Rings: map[string][]string{"es": {c.reported}}})
			args := strings.Fields("revoke " + c.flags)

			if c.wantRemedy {
				f.runKeys(t, clitest.ExitFailed, args, "signet keys revoke --config "+f.Config+" "+remedy)
			} else {
				f.runKeys(t, clitest.ExitOK, args)
			}
			f.wantRevoked(t, lost, false)
		})
	}
}

// Without Redis, the first run can see neither the recorded kids nor the replicas' reports.
func TestRetryOfRevokeAllFindsLostKey(t *testing.T) {
	f := newKeysFixture(t)
	lost := strings.Repeat("A", 43)
	clitest.NewReporter(t, f.Redis)(redisstate.Report{Name: "app1", Rings: map[string][]string{"es": {lost}}})
	f.Redis.SetError("ERR unavailable")
	_, stderr := f.runKeys(t, clitest.ExitFailed, []string{"revoke", "--all", "--yes"})
	f.Redis.SetError("")

	var retried strings.Builder
	for line := range strings.Lines(stderr) {
		if args, ok := strings.CutPrefix(line, "  signet "); ok {
			signet.Exec(t.Context(), strings.Fields(args), &retried, &retried)
		}
	}

	clitest.WantContains(t, retried.String(), "--kid "+lost+"\n")
}
