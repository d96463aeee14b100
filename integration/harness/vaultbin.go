package harness

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"signet/testutil"
)

// vaultBin is the binary that replaces the embedded Vault and the emulated CLI. Its path is
// empty unless SIGNET_VAULT_BIN is set. [CurrentBackend] reports errVaultBin.
var vaultBin, errVaultBin = findVaultBin(os.Getenv)

// OpenBao reports whether the harness starts OpenBao in place of Vault.
var OpenBao = strings.HasPrefix(vaultBin.version, "OpenBao ")

// A vaultProgram is a binary of Vault or OpenBao.
type vaultProgram struct {
	path    string
	version string // the output of its version command
}

// findVaultBin identifies the program that SIGNET_VAULT_BIN names, if any.
func findVaultBin(getenv func(string) string) (vaultProgram, error) {
	path := getenv("SIGNET_VAULT_BIN")
	switch {
	case path == "":
		return vaultProgram{}, nil
	case getenv("SIGNET_TEST_VAULT_ADDR") != "" || getenv("SIGNET_TEST_BACKEND") == string(Docker):
		return vaultProgram{}, fmt.Errorf("SIGNET_TEST_VAULT_ADDR or SIGNET_TEST_BACKEND=docker selects another server than SIGNET_VAULT_BIN=%s: unset one of them", path)
	case !filepath.IsAbs(path):
		return vaultProgram{}, fmt.Errorf("SIGNET_VAULT_BIN=%s must be an absolute path, because each package's tests run in another directory", path)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, path, "version").Output()
	if err != nil {
		return vaultProgram{}, fmt.Errorf("SIGNET_VAULT_BIN: running %s version: %w", path, err)
	}
	version := strings.TrimSpace(string(out))
	if !strings.HasPrefix(version, "Vault v") && !strings.HasPrefix(version, "OpenBao v") {
		return vaultProgram{}, fmt.Errorf("SIGNET_VAULT_BIN=%s is neither Vault nor OpenBao: its version is %q", path, version)
	}
	return vaultProgram{path: path, version: version}, nil
}

// OnlyOnOpenBao skips a test of OpenBao's own behavior on any other server, even in strict mode.
func OnlyOnOpenBao(t testing.TB) {
	t.Helper()
	if errVaultBin != nil {
		t.Fatal(errVaultBin)
	}
	if !OpenBao {
		t.Skip("tests behavior that only OpenBao has; run `make test-openbao`")
	}
}

// A configuredServer is a process of vaultBin and its configuration.
type configuredServer struct {
	process    *Child
	configFile string
	config     string // the configuration, without audit devices
}

// startUninitialized starts a server of vaultBin. It avoids dev mode, so that the server has the
// defaults that it has in production.
func startUninitialized(t testing.TB, options serverOptions) *Vault {
	t.Helper()
	dir, addr := t.TempDir(), FreeAddr(t)
	// The file is named after the address, so that tests can find the process by its port.
	server := &configuredServer{configFile: filepath.Join(dir, addr+".hcl"), config: serverConfig(t, addr, options)}
	testutil.WriteFile(t, server.configFile, server.config)
	// The developer's BAO_* and VAULT_* variables would override the configuration.
	server.process = startProcess(t, "vault", []string{"HOME=" + dir}, vaultBin.path, "server", "-config="+server.configFile)
	v := &Vault{Addr: "http://" + addr, RootToken: rootToken, configured: server}
	Eventually(t, time.Minute, "vault awaits initialization", func() bool {
		if server.process.Exited() {
			t.Fatalf("vault exited during startup:\n%s", server.process.Log())
		}
		return v.health() == http.StatusNotImplemented
	})
	return v
}

// StartStandby adds a node to v, which must be a server of SIGNET_VAULT_BIN from [NewRaftVault].
func (v *Vault) StartStandby(t testing.TB) *Vault {
	t.Helper()
	standby := startUninitialized(t, serverOptions{raft: true})
	standby.Must(t, http.MethodPost, "sys/storage/raft/join", map[string]string{"leader_api_addr": v.Addr})
	standby.Must(t, http.MethodPut, "sys/unseal", map[string]string{"key": v.unsealKey})
	Eventually(t, time.Minute, "the node is a standby", func() bool {
		status, _ := standby.Do(t, v.RootToken, http.MethodGet, "sys/mounts", nil)
		return status == http.StatusOK && standby.health() == http.StatusTooManyRequests
	})
	return standby
}

// startVaultBin starts, initializes and unseals a server of vaultBin.
func startVaultBin(t testing.TB, options serverOptions) *Vault {
	t.Helper()
	v := startUninitialized(t, options)
	_, out := v.Do(t, "", http.MethodPut, "sys/init", map[string]int{"secret_shares": 1, "secret_threshold": 1})
	keys, _ := out["keys_base64"].([]any)
	initialToken, _ := out["root_token"].(string)
	if len(keys) != 1 {
		t.Fatalf("initializing vault: %v", out)
	}
	v.unsealKey = fmt.Sprint(keys[0])
	v.Unseal(t)
	token := map[string]any{"id": rootToken, "policies": []string{"root"}, "no_parent": true, "no_default_policy": true}
	if status, out := v.Do(t, initialToken, http.MethodPost, "auth/token/create", token); status != http.StatusOK {
		t.Fatalf("creating the tests' root token: %d %v", status, out)
	}
	if OpenBao { // unlike the embedded Vault, it does not log heads by default
		v.Must(t, http.MethodPost, "sys/config/auditing/request-headers/X-Correlation-Id", map[string]any{"hmac": false})
	}
	logVaultBin(t)
	return v
}

// logVaultBin records that the test has reached a server of vaultBin. vault.sh counts these lines.
func logVaultBin(t testing.TB) {
	t.Helper()
	t.Logf("reached the server: %s", vaultBin.version)
}

// serverConfig returns the configuration of a server that listens on addr.
func serverConfig(t testing.TB, addr string, options serverOptions) string {
	t.Helper()
	var b strings.Builder
	// Locking memory requires privileges. OpenBao never does it, and accepts this setting.
	b.WriteString("disable_mlock = true\n")
	if OpenBao {
		// Tests play administrators who add audit devices, which OpenBao's API forbids by default.
		b.WriteString("unsafe_allow_api_audit_creation = true\n")
	}
	clusterAddr := FreeAddr(t)
	fmt.Fprintf(&b, "listener \"tcp\" {\n address = %q\n cluster_address = %q\n tls_disable = true\n}\n", addr, clusterAddr)
	if options.tls != nil {
		fmt.Fprintf(&b, "listener \"tcp\" {\n address = %q\n tls_cert_file = %q\n tls_key_file = %q\n}\n", options.tlsAddr, options.tls.Cert, options.tls.Key)
	}
	if !options.raft {
		return b.String() + "storage \"inmem\" {}\n"
	}
	fmt.Fprintf(&b, "storage \"raft\" {\n path = %q\n performance_multiplier = 1\n}\n", t.TempDir())
	fmt.Fprintf(&b, "api_addr = %q\ncluster_addr = %q\n", "http://"+addr, "https://"+clusterAddr)
	// The tests that use Raft also read raw storage and install plugins.
	fmt.Fprintf(&b, "raw_storage_endpoint = true\nplugin_directory = %q\n", filepath.Dir(PluginBinary(t)))
	return b.String()
}

// DeclareAuditDevice declares an audit device named "file" in OpenBao's configuration, and
// waits until the server has reloaded it. An empty path removes the device.
func (v *Vault) DeclareAuditDevice(t testing.TB, path string) {
	t.Helper()
	config := v.configured.config
	if path != "" {
		config += fmt.Sprintf("audit \"file\" \"file\" {\n options {\n  file_path = %q\n }\n}\n", path)
	}
	testutil.WriteFile(t, v.configured.configFile, config)
	if err := v.configured.process.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	Eventually(t, 30*time.Second, "OpenBao reloads its audit devices", func() bool {
		// A request that arrives while the device is being enabled may fail with a 500,
		// because no device has logged it.
		status, out := v.Do(t, v.RootToken, http.MethodGet, "sys/audit", nil)
		devices, _ := out["data"].(map[string]any)
		_, enabled := devices["file/"]
		return status == http.StatusOK && enabled == (path != "")
	})
}
