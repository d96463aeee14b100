package servecmd

import (
	"strings"
	"testing"

	"github.com/alicebob/miniredis/v2"

	"signet/cmd/signet/internal/clitest"
)

// TestKeeper runs `signet keeper` with the files of a host that may not sign. /readyz must fail
// while Vault is sealed, and succeed after the keeper has read the rings. The keeper must serve no
// keys. Package keeper has the tests of rotation and retirement.
func TestKeeper(t *testing.T) {
	t.Parallel()
	fake, vault := clitest.FakeTransit(t)
	fake.Seal(true)
	// With "drain: 0s", a replica stops at once.
	files, _ := replicaFiles(t, vault, miniredis.RunT(t).Addr(), "drain: 0s")
	files["signet.yaml"] += keeperSection + "keys: {refresh_interval: 50ms}\n"
	files["keeper-token"] = "hvs.KEEPER"
	delete(files, "token")        // of the login that may sign
	delete(files, "clients.yaml") // a keeper has no clients
	r := startCommand(t, "", "keeper", "--config", clitest.WriteConfig(t, files), "--ops-address", "127.0.0.1:0")
	r.waitListening()
	r.waitUntil("it has tried", func() bool { return strings.Contains(r.log.String(), "keeper: failing") })
	for path, want := range map[string]int{"/livez": 200, "/readyz": 503, "/readyz/sign": 404, "/status": 404, "/metrics": 200} {
		if code := r.probe(path); code != want {
			t.Errorf("%s: %d, want %d", path, code, want)
		}
	}
	fake.Seal(false)
	r.waitUntil("it is ready", func() bool { return r.probe("/readyz") == 200 })
	if code := r.probe("/.well-known/jwks.json"); code != 404 {
		t.Errorf("it serves keys: %d", code)
	}
	r.stop()
	if code := r.exitCode(); code != clitest.ExitOK {
		t.Errorf("exit code %d", code)
	}
	if strings.Contains(r.log.String(), "hvs.") {
		t.Error("its token is in the log")
	}
}

// keeperSection is for signet.yaml. It names the file keeper-token.
const keeperSection = "keeper: {vault: {auth: {method: token_file, token_file: keeper-token}}}\n"

// TestKeeperWithoutSection runs `signet keeper` with a signet.yaml that has no section keeper. The
// error must say what to write there.
func TestKeeperWithoutSection(t *testing.T) {
	t.Parallel()
	_, vault := clitest.FakeTransit(t)
	files, _ := replicaFiles(t, vault, "127.0.0.1:1", "drain: 0s")
	r := startCommand(t, "", "keeper", "--config", clitest.WriteConfig(t, files))
	if code := r.exitCode(); code != clitest.ExitFailed {
		t.Errorf("exit code %d, want %d", code, clitest.ExitFailed)
	}
	clitest.WantTexts(t, r.log.String(), "has no keeper section: write `keeper:")
}

// TestServeWithKeeper runs `signet serve` with a keeper section. The process must then also run a
// keeper, which reads the rings with a login of its own.
func TestServeWithKeeper(t *testing.T) {
	t.Parallel()
	_, vault := clitest.FakeTransit(t)
	files, secret := replicaFiles(t, vault, miniredis.RunT(t).Addr(), "drain: 0s")
	files["signet.yaml"] += keeperSection
	files["keeper-token"] = "hvs.KEEPER"
	r := startServe(t, clitest.WriteConfig(t, files), secret)
	r.waitListening()
	r.waitUntil("it is ready", func() bool { return r.probe("/readyz") == 200 })
	r.waitUntil("the keeper has read the ring", func() bool {
		metrics := r.page("/metrics")
		return strings.Contains(metrics, `signet_keeper_last_read_timestamp_seconds{ring="signet-es256"}`) &&
			strings.Contains(metrics, `signet_vault_requests_total{login="keeper",operation="read_key",result="ok"}`)
	})
	r.stop()
	if code := r.exitCode(); code != clitest.ExitOK {
		t.Errorf("exit code %d", code)
	}
}
