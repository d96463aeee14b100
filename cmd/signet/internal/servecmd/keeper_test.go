package servecmd

import (
	"strings"
	"testing"

	"github.com/alicebob/miniredis/v2"

	"signet/cmd/signet/internal/clitest"
	"signet/vaultkeys/vaulttest"
)

// A standalone keeper becomes ready once it has read the rings. It does not serve the JWKS.
// Rotation and retirement are tested in package keeper.
func TestKeeper(t *testing.T) {
	t.Parallel()
	fake, vault := clitest.FakeTransit(t)
	fake.Seal(true)
	files, _ := replicaFiles(t, vault, miniredis.RunT(t).Addr(), "drain: 0s")
	files["signet.yaml"] += keeperSection + "keys: {refresh_interval: 50ms}\n"
	files["keeper-token"] = "hvs.KEEPER"
	delete(files, "token")        // a keeper does not need signing credentials
	delete(files, "clients.yaml") // or a clients file
	r := startCommand(t, "", "keeper", "--config", clitest.WriteConfig(t, files), "--ops-address", "127.0.0.1:0")
	r.waitListening()

	r.waitUntil("the keeper reports a failure", func() bool { return strings.Contains(r.log.String(), "keeper: operation failed") })
	for path, want := range map[string]int{"/livez": 200, "/readyz": 503, "/readyz/sign": 404, "/status": 404, "/metrics": 200} {
		if code := r.probe(path); code != want {
			t.Errorf("%s: got %d, want %d", path, code, want)
		}
	}

	fake.Seal(false)
	r.waitUntil("the keeper is ready", func() bool { return r.probe("/readyz") == 200 })
	if code := r.probe("/.well-known/jwks.json"); code != 404 {
		t.Errorf("JWKS: got %d, want 404", code)
	}

	r.stop()
	if code := r.exitCode(); code != clitest.ExitOK {
		t.Errorf("got exit code %d, want 0", code)
	}
	if strings.Contains(r.log.String(), "hvs.") {
		t.Error("the keeper's token was logged")
	}
}

// No replica can raise the alarm for a standalone keeper, so the alert needs the keeper's counter.
func TestKeeperCountsUndoneRetirement(t *testing.T) {
	t.Parallel()
	const alarms = `signet_ring_alarms_total{kind="minimums_lowered",ring="signet-es256"} `
	fake, vault := clitest.FakeTransit(t)
	fake.Rotate("signet-es256")
	fake.SetMinimums("signet-es256", vaulttest.Minimums{MinDec: 2, MinEnc: 2})
	files, _ := replicaFiles(t, vault, miniredis.RunT(t).Addr(), "drain: 0s")
	files["signet.yaml"] += keeperSection + "keys: {refresh_interval: 50ms}\n"
	files["keeper-token"] = "hvs.KEEPER"
	r := startCommand(t, "", "keeper", "--config", clitest.WriteConfig(t, files), "--ops-address", "127.0.0.1:0")
	r.waitListening()
	r.waitUntil("the keeper has seen the retirement", func() bool { return fake.Calls("read", "transit/keys/signet-es256") > 2 })
	clitest.WantContains(t, r.page("/metrics"), alarms+"0\n")

	fake.SetMinimums("signet-es256", vaulttest.Minimums{MinDec: 1})

	r.waitUntil("the keeper has counted the alarm", func() bool { return strings.Contains(r.page("/metrics"), alarms+"1\n") })
}

const keeperSection = "keeper: {vault: {auth: {method: token_file, token_file: keeper-token}}}\n"

func TestKeeperRequiresKeeperSection(t *testing.T) {
	t.Parallel()
	_, vault := clitest.FakeTransit(t)
	files, _ := replicaFiles(t, vault, clitest.ClosedAddr(t), "drain: 0s")
	r := startCommand(t, "", "keeper", "--config", clitest.WriteConfig(t, files))
	if code := r.exitCode(); code != clitest.ExitFailed {
		t.Errorf("got exit code %d, want %d", code, clitest.ExitFailed)
	}
	clitest.WantContains(t, r.log.String(), "has no keeper section: add `keeper:")
}

// A keeper's host has neither signing credentials nor a clients file.
func TestKeeperCheck(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		settings, token, flags string
		wantCode               int
		want                   string
	}{
		"valid":             {keeperSection, "hvs.KEEPER", "--check", clitest.ExitOK, "is valid"},
		"unknown setting":   {keeperSection + "refresh: {nap: 1}", "hvs.KEEPER", "--check --without-secrets", clitest.ExitFound, "refresh.nap"},
		"no keeper section": {"", "hvs.KEEPER", "--check", clitest.ExitFound, "has no keeper section"},
		"unusable secret":   {keeperSection, "a\nb", "--check", clitest.ExitFound, "keeper.vault.auth.token_file"},
		"skipped secret":    {keeperSection, "a\nb", "--check --without-secrets", clitest.ExitOK, "is valid"},
		"unset variable":    {keeperSection + "ops: {address: {env: T_UNSET}}", "hvs.KEEPER", "--check", clitest.ExitFound, "T_UNSET"},
		"no --check":        {keeperSection, "hvs.KEEPER", "--without-secrets", clitest.ExitUsage, "requires --check"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := clitest.WriteConfig(t, map[string]string{"signet.yaml": clitest.ValidConfig + c.settings, "keeper-token": c.token})

			stdout, stderr := signet.Run(t, c.wantCode, append([]string{"keeper", "--config", path}, strings.Fields(c.flags)...)...)

			clitest.WantContains(t, stdout+stderr, c.want)
		})
	}
}

func TestServeCheckNamesTheKeepersCheck(t *testing.T) {
	t.Parallel()
	path := clitest.WriteConfig(t, map[string]string{"signet.yaml": clitest.ValidConfig + keeperSection, "keeper-token": "hvs.KEEPER"})

	_, stderr := signet.Run(t, clitest.ExitFound, "serve", "--check", "--config", path)

	clitest.WantContains(t, stderr, "signet keeper --check")
}

// If the configuration has a keeper section, `signet serve` also runs a keeper, which uses
// its own credentials.
func TestServeWithKeeper(t *testing.T) {
	t.Parallel()
	_, vault := clitest.FakeTransit(t)
	files, secret := replicaFiles(t, vault, miniredis.RunT(t).Addr(), "drain: 0s")
	files["signet.yaml"] += keeperSection
	files["keeper-token"] = "hvs.KEEPER"
	r := startServe(t, clitest.WriteConfig(t, files), secret)
	r.waitListening()
	r.waitUntil("the replica is ready", func() bool { return r.probe("/readyz") == 200 })
	r.waitUntil("the keeper has read the ring", func() bool {
		metrics := r.page("/metrics")
		return strings.Contains(metrics, `signet_keeper_last_read_timestamp_seconds{ring="signet-es256"}`) &&
			strings.Contains(metrics, `signet_vault_requests_total{login="keeper",operation="read_key",result="ok"}`)
	})
	r.stop()
	if code := r.exitCode(); code != clitest.ExitOK {
		t.Errorf("got exit code %d, want 0", code)
	}
}
