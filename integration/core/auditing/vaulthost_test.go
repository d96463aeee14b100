package auditing_test

import (
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/realtest"
)

// generateRootPath is the endpoint that creates a root token from the unseal key. OpenBao
// disables Vault's endpoint by default, and offers its own.
var generateRootPath = func() string {
	if harness.OpenBao {
		return "sys/generate-root-token/update"
	}
	return "sys/generate-root/update"
}()

// vaultHostAttacks require root access to Vault's host, which exposes Vault's storage,
// binaries and unseal key.
var vaultHostAttacks = map[string]attack{
	"a root token that was generated with the unseal key": {
		act: func(t *testing.T, i *insider) string {
			// OpenBao and Vault 2 also require a token.
			token := i.stack.Vault.RootToken
			if _, health := i.stack.Vault.Do(t, "", http.MethodGet, "sys/health", nil); strings.HasPrefix(fmt.Sprint(health["version"]), "1.") {
				token = ""
			}
			attempt := i.do(t, token, http.MethodPut, strings.TrimSuffix(generateRootPath, "update")+"attempt", map[string]any{})
			nonce := cmp.Or(attempt.Nonce, fmt.Sprint(attempt.Data["nonce"]))
			i.do(t, token, http.MethodPut, generateRootPath, map[string]any{"nonce": nonce, "key": i.stack.Vault.UnsealKey(t)})
			return generateRootPath
		},
		wantKind: "root_token_made",
	},
	"a key that was read from Vault's storage": {
		act: func(t *testing.T, i *insider) string {
			uuid := i.do(t, i.stack.Vault.RootToken, http.MethodGet, "sys/mounts/transit", nil).Data["uuid"]
			return i.do(t, i.stack.Vault.RootToken, http.MethodGet, fmt.Sprintf("sys/raw/logical/%s/policy/%s", uuid, signingRing), nil).RequestID
		},
		wantKind: "export",
	},
	"an engine plugin that replaces transit": {
		act: func(t *testing.T, i *insider) (request string) {
			i.replaceEngine(t, "secret/transit", "transit/", func() { request = i.sign(t, i.stack.Vault.RootToken, "an engine") })
			return request
		},
		wantKind: "mount_changed",
	},
	"an auth plugin that replaces approle": {
		act: func(t *testing.T, i *insider) string {
			return i.replaceEngine(t, "auth/approle", "auth/approle/", func() { i.logIn(t) })
		},
		wantKind: "mount_changed",
	},
	"a snapshot of Vault": {
		act: func(t *testing.T, i *insider) string {
			i.send(t, i.stack.Vault.RootToken, http.MethodGet, "sys/storage/raft/snapshot", nil)
			return ""
		},
		wantNote: "saved a snapshot of Vault's storage (which contains the encrypted keys) at ",
	},
	"another node joined to Vault's cluster": {
		act: func(t *testing.T, i *insider) string {
			const id = "rogue"
			node := httptest.NewServer(http.NotFoundHandler()) // Vault connects to the new node
			defer node.Close()
			challenge := i.do(t, "", http.MethodPut, "sys/storage/raft/bootstrap/challenge", map[string]any{"server_id": id}).Data["challenge"]
			answer := solveChallenge(t, i.stack.Vault.UnsealKey(t), fmt.Sprint(challenge))
			i.do(t, "", http.MethodPut, "sys/storage/raft/bootstrap/answer", map[string]any{"server_id": id, "answer": answer, "cluster_addr": node.Listener.Addr().String()})
			i.postAsRoot(t, "sys/storage/raft/remove-peer", map[string]any{"server_id": id})
			return ""
		},
		wantNote: "added a node to the Vault cluster (the node receives a copy of Vault's storage) at ",
	},
}

// TestLongSnapshotRestore checks that the auditor reports an insider who restores a
// snapshot of Vault. The restore stalls Vault for a few seconds.
func TestLongSnapshotRestore(t *testing.T) {
	realtest.Long(t)
	realtest.NeedLinux(t, otherLoopbacks)
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	for form, initFlags := range logForms {
		t.Run(form, func(t *testing.T) {
			t.Parallel()
			stack := harness.New(t, &harness.Options{Audit: true, InitFlags: initFlags, Times: &steadyKeyTimes, LogLevel: "error", Raft: true})
			a := newAuditor(t, stack)
			const path = "sys/storage/raft/snapshot-force"
			newInsider(stack, insiderAddress).send(t, stack.Vault.RootToken, http.MethodPost, path, stack.Vault.Snapshot(t))
			harness.Eventually(t, time.Minute, "Signet issues tokens", func() bool {
				resp, err := stack.Signet(0).TryPost("/oauth2/token", stack.Demo, url.Values{"grant_type": {"client_credentials"}})
				return err == nil && resp.Status == http.StatusOK
			})
			log := a.copyLog(t) // copy the log first, so that the records cover every signature in it
			got, _ := a.reconcile(t, log, a.copyRecords(t))
			wantAttacksReported(t, &got, map[string]attack{"snapshot restored": {wantKind: "restore"}}, map[string]string{path: "snapshot restored"})
		})
	}
}

// solveChallenge decrypts a Raft bootstrap challenge and returns the answer. The challenge
// is a protobuf message that contains a nonce followed by the encrypted answer. Instead of
// parsing the message, solveChallenge tries every offset, since decryption succeeds only at
// the right one.
func solveChallenge(t *testing.T, unsealKey, challenge string) (answer string) {
	t.Helper()
	message, err := base64.StdEncoding.DecodeString(challenge)
	if err != nil {
		t.Fatal(err)
	}
	key, err := base64.StdEncoding.DecodeString(unsealKey)
	if err != nil {
		t.Fatal(err)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		t.Fatal(err)
	}
	gcm, err := cipher.NewGCM(block)
	if err != nil {
		t.Fatal(err)
	}
	answerSize := 16
	if harness.OpenBao {
		answerSize = 24
	}
	length := gcm.NonceSize() + answerSize + gcm.Overhead()

	for offset := 0; offset+length <= len(message); offset++ {
		sealed := message[offset : offset+length]
		if plain, err := gcm.Open(nil, sealed[:gcm.NonceSize()], sealed[gcm.NonceSize():], nil); err == nil {
			return base64.StdEncoding.EncodeToString(plain)
		}
	}

	t.Fatalf("the unseal key does not decrypt the challenge %x", message)
	return ""
}

// replaceEngine overrides a built-in engine with a plugin, and calls act while the mount is
// using that plugin. It returns the plugin's catalog path. The plugin argument has the form
// "type/name".
func (i *insider) replaceEngine(t *testing.T, plugin, mount string, act func()) (path string) {
	t.Helper()
	program := harness.PluginBinary(t)
	path = "sys/plugins/catalog/" + plugin
	digest := sha256.Sum256(testutil.ReadFile(t, program))
	i.postAsRoot(t, path, map[string]any{"command": filepath.Base(program), "args": []string{"plugin", filepath.Base(plugin)}, "sha256": hex.EncodeToString(digest[:])})
	reload := func() { i.postAsRoot(t, "sys/plugins/reload/backend", map[string]any{"mounts": []string{mount}}) }
	reload()
	act()
	i.do(t, i.stack.Vault.RootToken, http.MethodDelete, path, nil)
	reload()
	return path
}
