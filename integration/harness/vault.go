package harness

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/wait"

	"signet/testutil/redistest"
)

const rootToken = "root"

// Vault is a running Vault server. Its root token is used only by tests and by `signet
// vault init`, and is never given to a replica.
type Vault struct {
	Addr      string // http://127.0.0.1:PORT
	RootToken string
	// TLSAddr is the HTTPS address, https://127.0.0.1:PORT, on which Vault accepts client
	// certificates. It is empty unless Options.TLS is set.
	TLSAddr string

	output    func(t testing.TB) string // a dev server's output; nil for other servers
	unsealKey string                    // in base64; empty if it must be read from output
	auditLog  string                    // local path; set by EnableAudit
	// devServer is nil unless the server is a process of bin/devstack.
	devServer *Child
	// configured is nil unless the server is a process of SIGNET_VAULT_BIN.
	configured *configuredServer
	// readContainerFile is nil unless Vault runs in a container.
	readContainerFile func(t testing.TB, path string) []byte
}

// externalVaultMu serializes the tests that use the Vault at SIGNET_TEST_VAULT_ADDR,
// because they all use the same key and policy names.
var externalVaultMu sync.Mutex

// NewVault starts an in-memory Vault for the test. With the External backend, it instead
// waits for exclusive use of the server at SIGNET_TEST_VAULT_ADDR.
func NewVault(t testing.TB) *Vault {
	t.Helper()
	switch CurrentBackend(t) {
	case External:
		externalVaultMu.Lock()
		t.Cleanup(externalVaultMu.Unlock)
		return &Vault{
			Addr:      strings.TrimSuffix(os.Getenv("SIGNET_TEST_VAULT_ADDR"), "/"),
			RootToken: envOr("SIGNET_TEST_VAULT_TOKEN", rootToken),
		}
	case Docker:
		return startVaultContainer(t)
	case Process:
		return startVaultProcess(t, serverOptions{})
	}
	panic("unreachable: CurrentBackend returns one of the three backends")
}

// serverOptions configures a server that runs as a process.
type serverOptions struct {
	raft    bool                // use integrated storage instead of memory
	tls     *redistest.PEMFiles // if set, also serve HTTPS on tlsAddr
	tlsAddr string
}

// startVaultProcess starts a dev server from the copy of Vault embedded in bin/devstack, or
// a server of SIGNET_VAULT_BIN if that is set.
func startVaultProcess(t testing.TB, options serverOptions) *Vault {
	t.Helper()
	if vaultBin.path != "" {
		return startVaultBin(t, options)
	}
	addr := FreeAddr(t)
	args := []string{"server", "-dev", "-dev-root-token-id=" + rootToken, "-dev-listen-address=" + addr}
	if options.raft {
		args = append(args, "-storage="+t.TempDir(), "-raft")
	}
	if options.tls != nil {
		args = append(args, "-tls-address="+options.tlsAddr, "-tls-cert="+options.tls.Cert, "-tls-key="+options.tls.Key)
	}
	p := startProcess(t, "vault", os.Environ(), devstackBinary(t), args...)
	v := &Vault{Addr: "http://" + addr, RootToken: rootToken, devServer: p}
	v.output = func(testing.TB) string { return p.Log() }
	Eventually(t, time.Minute, "vault is unsealed", func() bool {
		if p.Exited() {
			t.Fatalf("vault exited during startup:\n%s", p.Log())
		}
		return v.unsealed()
	})
	return v
}

// NewTLSVault starts a Vault that also serves HTTPS. The test must first call OnlyOn(t,
// Process).
func NewTLSVault(t testing.TB, files *redistest.PEMFiles) *Vault {
	t.Helper()
	addr := FreeAddr(t)
	v := startVaultProcess(t, serverOptions{tls: files, tlsAddr: addr})
	v.TLSAddr = "https://" + addr
	return v
}

func startVaultContainer(t testing.TB) *Vault {
	t.Helper()
	ctx := t.Context()
	c, err := testcontainers.Run(ctx, vaultImage(),
		testcontainers.WithExposedPorts("8200/tcp"),
		testcontainers.WithEnv(map[string]string{
			"VAULT_DEV_ROOT_TOKEN_ID":  rootToken,
			"VAULT_DEV_LISTEN_ADDRESS": "0.0.0.0:8200",
			"SKIP_SETCAP":              "1", // the entrypoint of the 2.0.0 image fails without it
		}),
		testcontainers.WithHostConfigModifier(func(host *container.HostConfig) {
			host.CapAdd = []string{"IPC_LOCK"} // the 2.0.1 image needs this capability to start
		}),
		testcontainers.WithCmd("server", "-dev"),
		testcontainers.WithWaitStrategy(wait.ForHTTP("/v1/sys/health").WithPort("8200/tcp").WithStartupTimeout(time.Minute)))
	testcontainers.CleanupContainer(t, c)
	if err != nil {
		t.Fatalf("starting the Vault container from %s: %v", vaultImage(), err)
	}
	endpoint, err := c.PortEndpoint(ctx, "8200/tcp", "http")
	if err != nil {
		t.Fatalf("finding the Vault container's port: %v", err)
	}
	return &Vault{
		Addr: endpoint, RootToken: rootToken,
		output: func(t testing.TB) string { return containerLog(t, c) },
		readContainerFile: func(t testing.TB, path string) []byte {
			return containerFile(t, c, path)
		},
	}
}

func containerFile(t testing.TB, c testcontainers.Container, path string) []byte {
	t.Helper()
	r, err := c.CopyFileFromContainer(context.Background(), path)
	if err != nil {
		t.Fatalf("copying %s from the container: %v", path, err)
	}
	defer func() { _ = r.Close() }()
	out, err := io.ReadAll(r)
	if err != nil {
		t.Fatalf("copying %s from the container: %v", path, err)
	}
	return out
}

func containerLog(t testing.TB, c testcontainers.Container) string {
	t.Helper()
	r, err := c.Logs(context.Background())
	if err != nil {
		t.Fatalf("reading the container's log: %v", err)
	}
	defer func() { _ = r.Close() }()
	out, err := io.ReadAll(r)
	if err != nil {
		t.Fatalf("reading the container's log: %v", err)
	}
	return string(out)
}

func (v *Vault) unsealed() bool { return v.health() == http.StatusOK }

// health returns the status code of sys/health, or 0 if the request fails.
func (v *Vault) health() int {
	resp, err := http.Get(v.Addr + "/v1/sys/health") //nolint:noctx // a bounded poll
	if err != nil {
		return 0
	}
	_ = resp.Body.Close()
	return resp.StatusCode
}

// Do calls Vault's API with token and returns the status and decoded body. It uses
// net/http directly so that tests of Signet's Vault client do not depend on that client.
func (v *Vault) Do(t testing.TB, token, method, path string, body any) (int, map[string]any) {
	t.Helper()
	var in io.Reader = http.NoBody
	if body != nil {
		b, err := json.Marshal(body)
		if err != nil {
			t.Fatalf("vault %s %s: encoding the request: %v", method, path, err)
		}
		in = bytes.NewReader(b)
	}
	status, raw := v.send(t, token, method, path, in)
	out := map[string]any{}
	if len(raw) > 0 {
		if err := json.Unmarshal(raw, &out); err != nil {
			t.Fatalf("vault %s %s: decoding %q: %v", method, path, raw, err)
		}
	}
	return status, out
}

// send calls Vault's API and returns the status and raw body.
func (v *Vault) send(t testing.TB, token, method, path string, body io.Reader) (int, []byte) {
	t.Helper()
	req, err := http.NewRequest(method, v.Addr+"/v1/"+path, body) //nolint:noctx // bounded by the test
	if err != nil {
		t.Fatalf("vault %s %s: %v", method, path, err)
	}
	req.Header.Set("X-Vault-Token", token)
	req.Header.Set("X-Vault-Request", "true")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatalf("vault %s %s: %v", method, path, err)
	}
	defer func() { _ = resp.Body.Close() }()
	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatalf("vault %s %s: reading the response: %v", method, path, err)
	}
	return resp.StatusCode, raw
}

// Must calls Vault's API with the root token and returns the response's "data" object, or
// an empty map if there is none. It fails the test unless the status is 2xx.
func (v *Vault) Must(t testing.TB, method, path string, body any) map[string]any {
	t.Helper()
	status, out := v.Do(t, v.RootToken, method, path, body)
	if status/100 != 2 {
		t.Fatalf("vault %s %s: %d %v", method, path, status, out)
	}
	data, ok := out["data"].(map[string]any)
	if !ok {
		return map[string]any{}
	}
	return data
}

// Login authenticates with AppRole and returns the token.
func (v *Vault) Login(t testing.TB, roleID, secretID string) string {
	t.Helper()
	status, out := v.Do(t, "", http.MethodPost, "auth/approle/login", map[string]string{"role_id": roleID, "secret_id": secretID})
	auth, ok := out["auth"].(map[string]any)
	if status != http.StatusOK || !ok {
		t.Fatalf("approle login: %d %v", status, out)
	}
	token, ok := auth["client_token"].(string)
	if !ok {
		t.Fatalf("approle login returned no token: %v", auth)
	}
	return token
}

// NewToken returns a new token with exactly the given policies.
func (v *Vault) NewToken(t testing.TB, policies ...string) string {
	t.Helper()
	status, out := v.Do(t, v.RootToken, http.MethodPost, "auth/token/create", map[string]any{"policies": policies, "no_default_policy": true})
	auth, _ := out["auth"].(map[string]any)
	token, ok := auth["client_token"].(string)
	if !ok {
		t.Fatalf("creating a token: %d %v", status, out)
	}
	return token
}

// Rotate rotates a transit key directly in Vault.
func (v *Vault) Rotate(t testing.TB, key string) {
	t.Helper()
	v.Must(t, http.MethodPost, "transit/keys/"+key+"/rotate", nil)
}

// Configure sets fields of a transit key, such as min_decryption_version.
func (v *Vault) Configure(t testing.TB, key string, fields map[string]any) {
	t.Helper()
	v.Must(t, http.MethodPost, "transit/keys/"+key+"/config", fields)
}

// Latest returns the newest version of a transit key.
func (v *Vault) Latest(t testing.TB, key string) int {
	t.Helper()
	n, ok := v.Must(t, http.MethodGet, "transit/keys/"+key, nil)["latest_version"].(float64)
	if !ok {
		t.Fatalf("transit key %s has no latest_version", key)
	}
	return int(n)
}

// Seal seals the server.
func (v *Vault) Seal(t testing.TB) {
	t.Helper()
	v.Must(t, http.MethodPut, "sys/seal", nil)
}

var unsealKey = regexp.MustCompile(`Unseal Key: (\S+)`)

// UnsealKey returns the server's only unseal key, in base64.
func (v *Vault) UnsealKey(t testing.TB) string {
	t.Helper()
	if v.unsealKey != "" {
		return v.unsealKey
	}
	if v.output == nil {
		t.Fatal("the unseal key of an external Vault is unknown; call OnlyOn(t, Docker, Process) first")
	}
	match := unsealKey.FindStringSubmatch(v.output(t))
	if match == nil {
		t.Fatalf("no unseal key found in the server's output:\n%s", v.output(t))
	}
	return match[1]
}

// Unseal unseals the server.
func (v *Vault) Unseal(t testing.TB) {
	t.Helper()
	v.Must(t, http.MethodPut, "sys/unseal", map[string]string{"key": v.UnsealKey(t)})
	Eventually(t, time.Minute, "vault is unsealed", v.unsealed)
}

// containerAuditLog is the path of the audit log inside a container. The log cannot go to
// standard output, because Docker keeps only the last few megabytes of it.
const containerAuditLog = "/vault/logs/audit.log"

// EnableAudit enables the file audit device as an operator would: through the API in Vault,
// and in the configuration in OpenBao. The test must first call OnlyOn(t, Process, Docker),
// because it cannot read an external Vault's log.
func (v *Vault) EnableAudit(t testing.TB) {
	t.Helper()
	if !OpenBao {
		v.enableAuditByAPI(t)
		return
	}
	v.auditLog = filepath.Join(t.TempDir(), "vault-audit.log")
	v.DeclareAuditDevice(t, v.auditLog)
}

func (v *Vault) enableAuditByAPI(t testing.TB) {
	t.Helper()
	v.auditLog = filepath.Join(t.TempDir(), "vault-audit.log")
	path := v.auditLog
	if CurrentBackend(t) == Docker {
		path = containerAuditLog
	}
	v.Must(t, http.MethodPut, "sys/audit/file", map[string]any{"type": "file", "options": map[string]string{"file_path": path}})
}

// AuditLog returns the path of the audit log. If Vault runs in a container, the file is a
// copy, so call AuditLog again to see later entries.
func (v *Vault) AuditLog(t testing.TB) string {
	t.Helper()
	if v.auditLog == "" {
		t.Fatal("audit log is not enabled: call EnableAudit")
	}
	if CurrentBackend(t) == Docker {
		if err := os.WriteFile(v.auditLog, v.readContainerFile(t, containerAuditLog), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return v.auditLog
}

// NewRaftVault starts a Vault with integrated storage, which Snapshot and Restore require.
// The test must first call OnlyOn(t, Process).
func NewRaftVault(t testing.TB) *Vault {
	t.Helper()
	return startVaultProcess(t, serverOptions{raft: true})
}

// Snapshot returns a Raft snapshot.
func (v *Vault) Snapshot(t testing.TB) []byte {
	t.Helper()
	return v.mustSend(t, http.MethodGet, "sys/storage/raft/snapshot", http.NoBody)
}

// Restore restores a snapshot. Vault does this asynchronously, so Restore polls until
// isRestored returns true. isRestored should check for state that is unique to the
// snapshot, such as an older key version.
func (v *Vault) Restore(t testing.TB, snapshot []byte, isRestored func() bool) {
	t.Helper()
	v.mustSend(t, http.MethodPost, "sys/storage/raft/snapshot-force", bytes.NewReader(snapshot))
	Eventually(t, 30*time.Second, "the snapshot is restored", func() bool { return v.unsealed() && isRestored() })
}

// mustSend is like Must but sends and returns raw bodies.
func (v *Vault) mustSend(t testing.TB, method, path string, body io.Reader) []byte {
	t.Helper()
	status, raw := v.send(t, v.RootToken, method, path, body)
	if status/100 != 2 {
		t.Fatalf("vault %s %s: %d: %s", method, path, status, raw)
	}
	return raw
}
