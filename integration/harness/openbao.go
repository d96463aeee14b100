package harness

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/testcontainers/testcontainers-go"

	"signet/testutil"
)

// An openBao is an OpenBao process and its configuration.
type openBao struct {
	process    *Child
	configFile string
	config     string // the configuration, without audit devices
}

// startOpenBao starts, initializes and unseals an OpenBao server. It avoids dev mode, so
// that the server has the defaults that it has in production.
func startOpenBao(t testing.TB, options serverOptions) *Vault {
	t.Helper()
	program, err := openBaoBinary()
	if err != nil {
		t.Fatal(err)
	}
	dir, addr := t.TempDir(), FreeAddr(t)
	// The file is named after the address, so that tests can find the process by its port.
	bao := &openBao{configFile: filepath.Join(dir, addr+".hcl"), config: openBaoConfig(t, addr, options)}
	testutil.WriteFile(t, bao.configFile, bao.config)
	// The developer's BAO_* and VAULT_* variables would override the configuration.
	bao.process = startProcess(t, "openbao", []string{"HOME=" + dir}, program, "server", "-config="+bao.configFile)
	v := &Vault{Addr: "http://" + addr, RootToken: rootToken, bao: bao}
	Eventually(t, time.Minute, "OpenBao awaits initialization", func() bool {
		if bao.process.Exited() {
			t.Fatalf("OpenBao exited during startup:\n%s", bao.process.Log())
		}
		return v.health() == http.StatusNotImplemented
	})

	_, out := v.Do(t, "", http.MethodPut, "sys/init", map[string]int{"secret_shares": 1, "secret_threshold": 1})
	keys, _ := out["keys_base64"].([]any)
	initialToken, _ := out["root_token"].(string)
	if len(keys) != 1 {
		t.Fatalf("initializing OpenBao: %v", out)
	}
	v.unsealKey = fmt.Sprint(keys[0])
	v.Unseal(t)
	token := map[string]any{"id": rootToken, "policies": []string{"root"}, "no_parent": true, "no_default_policy": true}
	if status, out := v.Do(t, initialToken, http.MethodPost, "auth/token/create", token); status != http.StatusOK {
		t.Fatalf("creating the tests' root token: %d %v", status, out)
	}
	return v
}

// openBaoConfig returns the configuration of a server that listens on addr.
func openBaoConfig(t testing.TB, addr string, options serverOptions) string {
	t.Helper()
	var b strings.Builder
	// Tests play administrators who add audit devices, which OpenBao's API forbids by default.
	b.WriteString("unsafe_allow_api_audit_creation = true\n")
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
	config := v.bao.config
	if path != "" {
		config += fmt.Sprintf("audit \"file\" \"file\" {\n options {\n  file_path = %q\n }\n}\n", path)
	}
	testutil.WriteFile(t, v.bao.configFile, config)
	if err := v.bao.process.cmd.Process.Signal(syscall.SIGHUP); err != nil {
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

// openBaoBinary returns SIGNET_OPENBAO_BIN if set, and otherwise the binary from the image
// OPENBAO_IMAGE. Either way the server runs as a process, because many tests suspend it,
// read its files or check the client addresses that it logs.
var openBaoBinary = sync.OnceValues(func() (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	program, image := os.Getenv("SIGNET_OPENBAO_BIN"), os.Getenv("OPENBAO_IMAGE")
	if program == "" && image == "" {
		return "", errors.New("neither SIGNET_OPENBAO_BIN nor OPENBAO_IMAGE is set: run `make test-openbao`")
	}
	if program == "" {
		program = filepath.Join(testutil.Root(), "bin", "bao")
		if err := extractOpenBao(ctx, image, program); err != nil {
			return "", fmt.Errorf("copying OpenBao from the image %s: %w; set SIGNET_OPENBAO_BIN to a bao binary instead", image, err)
		}
	}
	version, err := exec.CommandContext(ctx, program, "version").CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("running %s: %w\n%s", program, err, version)
	}
	if !strings.HasPrefix(string(version), "OpenBao ") {
		return "", fmt.Errorf("%s is not OpenBao: its version is %q", program, version)
	}
	fmt.Printf("testing with %s", version)
	return program, nil
})

// extractOpenBao copies the server binary of an image to the path dst.
func extractOpenBao(ctx context.Context, image, dst string) (err error) {
	c, err := testcontainers.Run(ctx, image, testcontainers.WithNoStart())
	defer func() { err = errors.Join(err, testcontainers.TerminateContainer(c, testcontainers.StopContext(ctx))) }()
	if err != nil {
		return err
	}
	src, err := c.CopyFileFromContainer(ctx, "/usr/bin/bao")
	if err != nil {
		return err
	}
	defer func() { _ = src.Close() }()
	if err := os.MkdirAll(filepath.Dir(dst), 0o755); err != nil {
		return err
	}
	// Replace dst by renaming, because the tests of another package may be running it.
	f, err := os.CreateTemp(filepath.Dir(dst), ".bao-")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(f.Name()) }() // fails after the rename
	// A child that another test forks now would inherit f, and the file could not be
	// executed until that child had closed it.
	syscall.ForkLock.RLock()
	_, err = io.Copy(f, src)
	err = errors.Join(err, f.Chmod(0o755), f.Close())
	syscall.ForkLock.RUnlock()
	if err != nil {
		return err
	}
	return os.Rename(f.Name(), dst)
}
