package keys_test

import (
	"log/slog"
	"net/http"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/vaultkeys/transit/transittest"
	"signet/vaultkeys/vaultapi"
)

// TestTransitConforms runs the fake Vault's conformance suite against a real Vault, to show
// that the two behave alike. Package refresh has a similar test for Redis.
func TestTransitConforms(t *testing.T) {
	t.Parallel()
	vault := harness.NewVault(t)
	mountTransit(t, vault, "transit")
	transittest.Run(t, rootConn(t, vault))
}

func TestKVConforms(t *testing.T) {
	t.Parallel()
	vault := harness.NewVault(t)
	vault.Must(t, http.MethodPost, "sys/mounts/"+transittest.KVMount, map[string]string{"type": "kv-v2"})
	t.Cleanup(func() { vault.Must(t, http.MethodDelete, "sys/mounts/"+transittest.KVMount, nil) })
	harness.Eventually(t, time.Minute, "the new engine accepts requests", func() bool {
		status, _ := vault.Do(t, vault.RootToken, http.MethodPost, transittest.KVMount+"/config", map[string]int{"max_versions": 1})
		return status/100 == 2
	})
	transittest.RunKV(t, rootConn(t, vault))
}

// mountTransit mounts the transit engine at path. It does nothing if the mount already
// exists, as it may in an external Vault.
func mountTransit(t *testing.T, vault *harness.Vault, path string) {
	t.Helper()
	if _, mounted := vault.Must(t, http.MethodGet, "sys/mounts", nil)[path+"/"]; !mounted {
		vault.Must(t, http.MethodPost, "sys/mounts/"+path, map[string]string{"type": "transit"})
	}
}

func rootConn(t *testing.T, vault *harness.Vault) *vaultapi.Conn {
	t.Helper()
	conn, err := vaultapi.New(vaultapi.Config{
		Logger:  slog.New(slog.DiscardHandler),
		Address: vault.Addr, Timeout: time.Minute,
		Credentials: vaultapi.Token(func() (string, error) { return vault.RootToken, nil }),
	})
	if err != nil {
		t.Fatal(err)
	}
	return conn
}
