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
