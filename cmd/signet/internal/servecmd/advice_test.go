package servecmd

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/alicebob/miniredis/v2"

	"signet/cmd/signet/internal/clitest"
	"signet/vaultkeys/vaultapi"
)

func TestServeAdvisesOnDeniedKey(t *testing.T) {
	t.Parallel()
	fake, vault := clitest.FakeTransit(t)
	fake.Fail(func(_, path string) error {
		if path == "transit/keys/signet-es256" {
			return &vaultapi.Error{Status: http.StatusForbidden, Messages: []string{"permission denied"}}
		}
		return nil
	})
	files, secret := replicaFiles(t, vault, miniredis.RunT(t).Addr(), "drain: 0s")

	r := startServe(t, clitest.WriteConfig(t, files), secret)

	r.waitUntil("the log suggests a rollback", func() bool { return strings.Contains(r.log.String(), "helm rollback") })
}

func TestKeeperAdvisesOnWrappedSecretID(t *testing.T) {
	t.Parallel()
	vault := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusBadRequest)
		_, _ = fmt.Fprint(w, `{"errors":["invalid role or secret ID"]}`)
	}))
	t.Cleanup(vault.Close)
	files, _ := replicaFiles(t, vault.URL, miniredis.RunT(t).Addr(), "drain: 0s")
	files["signet.yaml"] += "keeper: {vault: {auth: {method: approle, role_id: {file: role-id}, secret_id: {file: secret-id}}}}\n"
	files["role-id"] = "keeper-role"
	files["secret-id"] = "hvs." + strings.Repeat("a", 24)

	r := startCommand(t, "", "keeper", "--config", clitest.WriteConfig(t, files), "--ops-address", "127.0.0.1:0")

	r.waitUntil("the log names the command", func() bool { return strings.Contains(r.log.String(), "`signet vault secret-id unwrap`, with --keeper") })
}

func TestServeAdvisesOnMissingClientsFile(t *testing.T) {
	t.Parallel()
	_, vault := clitest.FakeTransit(t)
	files, secret := replicaFiles(t, vault, miniredis.RunT(t).Addr(), "drain: 0s")
	delete(files, "clients.yaml")

	r := startServe(t, clitest.WriteConfig(t, files), secret)

	if code := r.exitCode(); code != clitest.ExitFailed {
		t.Errorf("got exit code %d, want %d", code, clitest.ExitFailed)
	}
	clitest.WantContains(t, r.log.String(), "signet: clients.file: ", "create it with `signet client add ID")
}
