package setupcmd

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/alicebob/miniredis/v2"

	"signet/cmd/signet/internal/cli"
	"signet/cmd/signet/internal/clitest"
	"signet/redis/redisstate"
	"signet/testutil"
	"signet/testutil/expect"
)

func TestInitRejectsAnotherDeploymentsRedis(t *testing.T) {
	for name, c := range map[string]struct {
		reported, name string
		code           int
	}{
		"another deployment": {"https://production", "signet", clitest.ExitFailed},
		"another name":       {"https://production", "staging", clitest.ExitOK},
		"same issuer":        {"https://staging", "signet", clitest.ExitOK},
		"0.22.0":             {"", "signet", clitest.ExitOK},
	} {
		t.Run(name, func(t *testing.T) {
			dir, redis := t.TempDir(), miniredis.RunT(t)
			clitest.NewReporter(t, redis)(redisstate.Report{Issuer: c.reported, JWKS: []string{"kid"}})

			signet.Run(t, c.code, "init", "--ticket", "--dir", dir, "--name", c.name,
				"--issuer", "https://staging", "--vault", "https://"+clitest.ClosedAddr(t), "--redis", redis.Addr())

			expect.Equal(t, "signet.yaml exists", cli.Exists(filepath.Join(dir, "signet.yaml")), c.code == clitest.ExitOK)
		})
	}
}

func TestInitAgainComparesTheKeys(t *testing.T) {
	for name, c := range map[string]struct {
		ring           string
		shared, reject bool
	}{
		"new issuer URL":      {ring: "{name: es}", shared: true},
		"other keys":          {ring: "{name: es}", reject: true},
		"no keys yet":         {ring: "{name: missing}", reject: true},
		"kids are not public": {ring: "{name: signet-refresh, algorithm: HS256}"},
	} {
		t.Run(name, func(t *testing.T) {
			d := clitest.NewDeployment(t)
			config := strings.Replace(string(testutil.ReadFile(t, d.Config)), "{name: es}", c.ring, 1)
			testutil.WriteFile(t, d.Config, config+"refresh: {mac_key: mac}\n")
			report := redisstate.Report{Issuer: "https://other", JWKS: []string{"kid"}}
			if c.shared {
				report.JWKS = append(report.JWKS, d.RecordKID(t))
			}
			clitest.NewReporter(t, d.Redis)(report)

			var out strings.Builder
			signet.Exec(t.Context(), []string{"init", "--dir", filepath.Dir(d.Config)}, &out, &out) // the fake Vault fails the later steps

			expect.Equal(t, "rejected", strings.Contains(out.String(), `another deployment, with the issuer "https://other"`), c.reject)
			expect.Equal(t, "continued", strings.Contains(out.String(), "present"), !c.reject)
		})
	}
}
