package vaultserver_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"signet/devstack/vaultserver"
)

// start runs a Vault on a free port for the duration of the test.
func start(t *testing.T, cfg vaultserver.Config) (server *vaultserver.Server, url string) {
	t.Helper()
	server, url, err := tryStart(t, cfg)
	if err != nil {
		t.Fatal(err)
	}
	return server, url
}

// tryStart is like start but returns the error from vaultserver.Start.
func tryStart(t *testing.T, cfg vaultserver.Config) (server *vaultserver.Server, url string, err error) {
	t.Helper()
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	cfg.Listener = listener
	server, err = vaultserver.Start(t.Context(), cfg)
	if err != nil {
		_ = listener.Close()
		return nil, "", err
	}
	t.Cleanup(func() { _ = server.Close(context.Background()) })
	return server, "http://" + listener.Addr().String(), nil
}

// send sends a request to Vault and returns the response's status and body.
func send(t *testing.T, token, method, url string, body []byte) (status int, respBody []byte) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("X-Vault-Token", token)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	respBody, err = io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, respBody
}

// mustSend sends a request as root and fails the test unless the status is 2xx.
func mustSend(t *testing.T, method, url string, body []byte) (respBody []byte) {
	t.Helper()
	status, respBody := send(t, "root", method, url, body)
	if status/100 != 2 {
		t.Fatalf("%s %s: status %d: %s", method, url, status, respBody)
	}
	return respBody
}

// mustSendJSON is like mustSend, but encodes content as the JSON request body.
func mustSendJSON(t *testing.T, method, url string, content any) {
	t.Helper()
	body, err := json.Marshal(content)
	if err != nil {
		t.Fatal(err)
	}
	mustSend(t, method, url, body)
}

// sign requests a signature from the transit key named "k" and returns the HTTP status.
func sign(t *testing.T, url string) (status int) {
	t.Helper()
	input := base64.StdEncoding.EncodeToString([]byte("input"))
	status, _ = send(t, "root", http.MethodPost, url+"/v1/transit/sign/k", []byte(`{"input": "`+input+`"}`))
	return status
}

func mustSign(t *testing.T, url string) {
	t.Helper()
	if status := sign(t, url); status != http.StatusOK {
		t.Fatalf("sign status = %d, want 200", status)
	}
}

// After log rotation, ReopenAudit makes Vault write to a new file at the original path.
func TestReopenAudit(t *testing.T) {
	server, url := start(t, vaultserver.Config{RootToken: "root"})
	log := filepath.Join(t.TempDir(), "audit.log")
	mustSendJSON(t, http.MethodPut, url+"/v1/sys/audit/file", map[string]any{"type": "file", "options": map[string]string{"file_path": log}})
	if err := os.Rename(log, log+".1"); err != nil {
		t.Fatal(err)
	}
	if err := server.ReopenAudit(); err != nil {
		t.Fatal(err)
	}
	mustSend(t, http.MethodGet, url+"/v1/sys/mounts", nil)
	lines, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(lines), "sys/mounts") {
		t.Errorf("new audit log = %q, want it to contain the last request", lines)
	}
}

func TestGeneratedRootToken(t *testing.T) {
	server, url := start(t, vaultserver.Config{})
	if len(server.RootToken) < 20 {
		t.Fatalf("the root token has %d characters, want at least 20", len(server.RootToken))
	}
	if status, respBody := send(t, server.RootToken, http.MethodGet, url+"/v1/sys/mounts", nil); status != http.StatusOK {
		t.Errorf("request with the root token: status %d: %s", status, respBody)
	}
}

// Transit keys, the root token and the unseal key survive a restart.
func TestStorage(t *testing.T) {
	dir := t.TempDir()
	first, url := start(t, vaultserver.Config{Storage: dir, RootToken: "root"})
	mustSendJSON(t, http.MethodPost, url+"/v1/sys/mounts/transit", map[string]string{"type": "transit"})
	mustSendJSON(t, http.MethodPost, url+"/v1/transit/keys/k", map[string]string{"type": "ecdsa-p256"})
	if err := first.Close(t.Context()); err != nil {
		t.Fatal(err)
	}

	second, url := start(t, vaultserver.Config{Storage: dir, RootToken: "ignored"})
	if second.RootToken != "root" {
		t.Errorf("root token = %q, want the token from the first start", second.RootToken)
	}
	if second.UnsealKey != first.UnsealKey {
		t.Error("unseal key changed after the restart")
	}
	mustSign(t, url)

	info, err := os.Stat(filepath.Join(dir, "keys.json"))
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode().Perm() != 0o600 {
		t.Errorf("keys.json has mode %s, want 0600", info.Mode())
	}
}

func TestBadKeysFile(t *testing.T) {
	write := func(text string) func(path string) error {
		return func(path string) error { return os.WriteFile(path, []byte(text), 0o600) }
	}

	for name, test := range map[string]struct {
		change func(path string) error
		want   string // substring of the error
	}{
		"missing file":   {change: os.Remove, want: "its unseal key"},
		"invalid JSON":   {change: write("{"), want: "reading Vault's unseal key"},
		"invalid base64": {change: write(`{"unseal_key":"*"}`), want: "decoding the unseal key"},
		"wrong key":      {change: write(`{"unseal_key":"AAAA"}`), want: "unsealing Vault"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			server, _ := start(t, vaultserver.Config{Storage: dir})
			if err := server.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := test.change(filepath.Join(dir, "keys.json")); err != nil {
				t.Fatal(err)
			}

			_, _, err := tryStart(t, vaultserver.Config{Storage: dir})
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got error %v, want it to contain %q", err, test.want)
			}
		})
	}
}

// http.Server.Shutdown waits five seconds for a connection that has not sent a request.
// Close must not wait for such a connection.
func TestCloseWithUnusedConnection(t *testing.T) {
	server, url := start(t, vaultserver.Config{RootToken: "root"})
	conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", strings.TrimPrefix(url, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	// Connections are accepted in order, so a response on a second connection proves that the
	// unused one was accepted.
	mustSend(t, http.MethodGet, url+"/v1/sys/mounts", nil)

	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	if err := server.Close(ctx); err != nil {
		t.Error(err)
	}
}

// Restoring a snapshot removes a key that was created after the snapshot was taken. The key
// can then be created again.
func TestRaftSnapshot(t *testing.T) {
	_, url := start(t, vaultserver.Config{Storage: t.TempDir(), Raft: true, RootToken: "root"})
	createKey := func() {
		mustSendJSON(t, http.MethodPost, url+"/v1/transit/keys/k", map[string]string{"type": "ed25519"})
		mustSign(t, url)
	}
	mustSendJSON(t, http.MethodPost, url+"/v1/sys/mounts/transit", map[string]string{"type": "transit"})
	snapshot := mustSend(t, http.MethodGet, url+"/v1/sys/storage/raft/snapshot", nil)
	createKey()
	mustSend(t, http.MethodPost, url+"/v1/sys/storage/raft/snapshot-force", snapshot)

	// The restore is asynchronous.
	deadline := time.Now().Add(30 * time.Second)
	const noSuchKey = http.StatusBadRequest
	for sign(t, url) != noSuchKey {
		if time.Now().After(deadline) {
			t.Fatal("30s after the restore, the key still exists or Vault is unavailable")
		}
	}
	createKey()
}
