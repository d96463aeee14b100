package packaging

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/realtest"
	"signet/testutil/testenv"
)

// TestARM64 builds the binary as `make package ARCH=arm64` does, and runs it in an emulator.
// The binary must provision Vault, issue tokens that verify on this machine, continue and
// revoke a session, and reconcile its records.
func TestARM64(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process, harness.Docker) // needs Vault's audit log
	qemu := realtest.NeedProgram(t, "qemu-user-static", "qemu-aarch64-static")
	root := t.TempDir()
	install := exec.CommandContext(t.Context(), realtest.NeedProgram(t, "make", "make"), "-C", testutil.Root(), "install", "ARCH=arm64", "PREFIX=/usr", "DESTDIR="+root)
	install.Env = testenv.ForBuild()
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("make install: %v\n%s", err, out)
	}
	// The help must come from a build for this machine.
	if !bytes.Contains(testutil.ReadFile(t, filepath.Join(root, "usr/share/doc/signet/manual.html")), []byte("help for serve")) {
		t.Error("manual.html lacks the commands' help")
	}
	// Naming the emulator works without binfmt_misc, and it rejects any other architecture.
	signet := filepath.Join(root, "signet")
	if err := os.WriteFile(signet, fmt.Appendf(nil, "#!/bin/sh\nexec '%s' '%s/usr/bin/signet' \"$@\"\n", qemu, root), 0o755); err != nil {
		t.Fatal(err)
	}

	stack := harness.New(t, &harness.Options{Binary: signet, Audit: true, RetryOn503: true, Times: &harness.KeyTimes{
		PublishDelay: time.Minute, MaxTTL: 10 * time.Minute, RotationPeriod: 24 * time.Hour, RetireMargin: time.Minute,
		RefreshInterval: 5 * time.Second, JWKSMaxAge: time.Second, StaleIfError: time.Second, ClockSkew: 5 * time.Second, // emulation is slow
	}})
	replica := stack.Signet(0)
	_, refreshToken := replica.StartSession(t, stack.Demo, "user:alice")
	sessionToken := replica.Refresh(t, stack.Demo, refreshToken).Want(t, http.StatusOK).String(t, "access_token")
	var jwks jose.JSONWebKeySet
	if err := json.Unmarshal(replica.Get(t, "/.well-known/jwks.json").Body, &jwks); err != nil {
		t.Fatal(err)
	}
	for _, token := range []string{replica.ClientCredentials(t, stack.Demo), sessionToken} {
		signed, err := jose.ParseSignedCompact(token, []jose.SignatureAlgorithm{jose.ES256})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := signed.Verify(jwks); err != nil || !replica.Active(t, stack.Demo, token) {
			t.Errorf("a token is inactive or does not verify: %v", err)
		}
	}
	replica.Request(t, http.MethodDelete, "/v1/sessions?subject=user:alice", stack.Demo).Want(t, http.StatusOK)
	if replica.Active(t, stack.Demo, sessionToken) {
		t.Error("a token is still active after logout")
	}

	replica.Stop(t)
	harness.Command{Program: signet, VaultToken: stack.Vault.RootToken}.
		Run(t, "audit", "reconcile", "--config", stack.Config(0), "--vault-log", stack.Vault.AuditLog(t), "--records", stack.Records(0)).Want(t, 0)
}
