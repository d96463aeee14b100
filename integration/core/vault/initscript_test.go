package vault_test

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/expect"
)

// ticketConfig is a configuration that uses everything that `signet vault init` provisions:
// rings for three algorithms, a keeper, and two jwts profiles, one with an imported key and
// one with a generated key. It is a format string whose arguments are the addresses of
// Redis and Vault.
const ticketConfig = `issuer: https://tokens.example.com
rings: [{name: es}, {name: hs, algorithm: HS256}, {name: ps, algorithm: PS256}]
redis: {addresses: [%q], insecure: true}
vault:
  address: %s
  insecure: true
  transit_mount: signing
  auth: {method: approle, role_id: {file: issuer/role_id}, secret_id: {file: issuer/secret_id}}
jwts:
  - {name: release-bot, key: github-app, imported: true, algorithm: RS256, claims: {iss: Iv23liABC}}
  - {name: okta-billing, key: okta-billing, header: {kid: b1}, claims: {iss: 0oa1, sub: 0oa1}}
keeper:
  vault:
    auth: {method: approle, role_id: {file: keeper/role_id}, secret_id: {file: keeper/secret_id}}
`

// TestInitWithTicket sets up Signet in an organization where another team operates Vault.
// Without a Vault token, `signet vault init --dry-run` prints a script (the "ticket") for
// that team to run. The test runs the script with the root token and installs the resulting
// credentials, after which `signet vault check` must pass. A second host then obtains its
// credentials in the same way.
func TestInitWithTicket(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	harness.NeedProgram(t, "openssl", "openssl")
	harness.NeedProgram(t, "tar", "tar")
	vault := harness.NewVault(t)
	redis := harness.NewRedis(t)
	dir := t.TempDir()
	vault.EnableAudit(t)
	testutil.WriteFile(t, filepath.Join(dir, "signet.yaml"), fmt.Sprintf(ticketConfig, redis.Addr, vault.Addr))
	harness.InstallVaultCommand(t, dir)
	// run runs a program in dir with the additional environment variables in env, and
	// returns its output. It fails the test on error.
	run := func(env []string, stdin, name string, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Dir = dir
		cmd.Stdin = strings.NewReader(stdin)
		cmd.Env = append([]string{"HOME=" + dir, "PWD=" + dir, "PATH=" + dir + ":" + os.Getenv("PATH")}, env...)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
		}
		return string(out)
	}
	signet := harness.SignetBinary(t)
	vaultTeamEnv := []string{"VAULT_ADDR=" + vault.Addr, "VAULT_TOKEN=" + vault.RootToken}
	// wantCheckPassed runs `signet vault check` and requires it to pass. It uses the root
	// token, because listing audit devices is a privileged operation.
	wantCheckPassed := func(args ...string) {
		t.Helper()
		if out := run(vaultTeamEnv, "", signet, append([]string{"vault", "check"}, args...)...); !strings.Contains(out, " checks passed\n") {
			t.Errorf("signet vault check: %s", out)
		}
	}

	// The script imports this key for release-bot. The key is in PKCS #1 format, like the
	// keys that GitHub generates.
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	testutil.WriteIn(t, dir, "PRIVATE-KEY.pem", pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}))
	// The operator might not have access to Vault, so point VAULT_ADDR at a proxy that
	// drops every connection.
	unreachableVault := harness.NewProxy(t, strings.TrimPrefix(vault.Addr, "http://"))
	unreachableVault.Cut()
	ticket := run([]string{"VAULT_ADDR=http://" + unreachableVault.Addr}, "", signet, "vault", "init", "--dry-run")
	scriptOutput := run(vaultTeamEnv, ticket, "sh", "-e")
	credentials := regexp.MustCompile(`role_id +(\S+)\n(?:.*\n)*?wrapping_token: +(\S+)`).FindAllStringSubmatch(scriptOutput, -1)
	if len(credentials) != 2 {
		t.Fatalf("got %d credentials, want the issuer's and the keeper's:\n%s\nscript:\n%s", len(credentials), scriptOutput, ticket)
	}
	// The unwrap command redeems each wrapping token and writes the SecretID to the
	// configured file.
	for i, role := range []string{"issuer", "keeper"} {
		roleID, wrappingToken := credentials[i][1], credentials[i][2]
		if err := os.Mkdir(filepath.Join(dir, role), 0o700); err != nil {
			t.Fatal(err)
		}
		testutil.WriteFile(t, filepath.Join(dir, role, "role_id"), roleID)
		run(nil, wrappingToken+"\n", signet, "vault", "secret-id", "unwrap", fmt.Sprintf("--keeper=%t", role == "keeper"))
	}
	wantCheckPassed()
	out := run(vaultTeamEnv, "", signet, "vault", "init", "--dry-run")
	if regexp.MustCompile(`(?m)^(would|missing) `).MatchString(out) {
		t.Errorf("something is still missing:\n%s", out)
	}
	if n := strings.Count(out, "BEGIN PUBLIC KEY"); n != 2 { // one per jwts profile
		t.Errorf("got %d public keys, want 2:\n%s", n, out)
	}

	// For the second host, `signet init` writes an archive that contains the configuration
	// and clients.yaml. On stderr, it prints the command that the Vault team must run to
	// create a SecretID.
	testutil.WriteFile(t, filepath.Join(dir, "clients.yaml"), "clients: [{id: a}]\n")
	run(nil, "", "sh", "-ec", `mkdir app2; "$0" init --for replica --host app2 --ticket 2>request | tar -xmf - -C app2`, signet)
	request := string(testutil.ReadFile(t, filepath.Join(dir, "request")))
	command := regexp.MustCompile(`(?m)^  (vault write .*)$`).FindStringSubmatch(request)
	if command == nil || !strings.Contains(command[1], " metadata=host=app2,issuer=") {
		t.Fatalf("no command for the second host:\n%s", request)
	}
	_, wrappingToken, _ := strings.Cut(run(vaultTeamEnv, "", "sh", "-c", command[1]), "wrapping_token:")
	run(nil, wrappingToken, signet, "vault", "secret-id", "unwrap", "--config", "app2/signet.yaml")
	wantCheckPassed("--config", "app2/signet.yaml")

	// A later ticket with an edited algorithm fails, and the replicas can still sign.
	testutil.WriteIn(t, dir, "edited.yaml", strings.Replace(fmt.Sprintf(ticketConfig, redis.Addr, vault.Addr), "PS256", "RS256", 1))
	ticket = run(nil, "", signet, "vault", "init", "--config", "edited.yaml", "--dry-run")
	if out := run(vaultTeamEnv, ticket, "sh", "-c", "! VAULT_FORMAT=json sh"); !strings.Contains(out, "signing/keys/ps cannot switch to RS256") {
		t.Errorf("the ticket does not name the edited ring:\n%s", out)
	}
	wantCheckPassed()
}

// The Vault team has enabled the mounts, one with seal wrap, and its token cannot manage mounts.
func TestTicketWithLimitedToken(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	vault := harness.NewVault(t)
	vault.Must(t, http.MethodPost, "sys/mounts/transit", map[string]any{"type": "transit", "seal_wrap": true})
	vault.Must(t, http.MethodPost, "sys/mounts/signet-revocations", map[string]any{"type": "kv-v2"})
	vault.Must(t, http.MethodPost, "sys/auth/approle", map[string]any{"type": "approle"})
	dir := t.TempDir()
	harness.InstallVaultCommand(t, dir)
	ticket := harness.Command{Dir: dir}.
		Run(t, "init", "--ticket", "--issuer", "https://tokens.example.com", "--vault", vault.Addr, "--redis", harness.NewRedis(t).Addr).Want(t, 0).Stdout
	runAs := func(policy string) harness.Result {
		t.Helper()
		return harness.Command{
			Program:    "sh",
			Dir:        dir,
			Stdin:      ticket,
			VaultToken: vault.NewToken(t, policy),
			Env:        []string{"VAULT_ADDR=" + vault.Addr, "PATH=" + dir + ":" + os.Getenv("PATH")},
		}.Run(t)
	}
	runTicket := func(paths ...string) harness.Result {
		t.Helper()
		var policy strings.Builder
		for _, path := range paths {
			fmt.Fprintf(&policy, "path %q { capabilities = [\"create\", \"read\", \"update\"] }\n", path)
		}
		vault.Must(t, http.MethodPut, "sys/policies/acl/team", map[string]any{"policy": policy.String()})
		return runAs("team")
	}
	const keys, log, policies, roles = "transit/keys/*", "signet-revocations/config", "sys/policies/acl/*", "auth/approle/role/*"

	out := runTicket(keys, log, policies, roles).Want(t, 0).Stdout
	expect.Equal(t, "wrapping tokens", strings.Count(out, "wrapping_token:"), 2)
	mount, _ := vault.Must(t, http.MethodGet, "sys/mounts", nil)["transit/"].(map[string]any)
	expect.Equal(t, "seal_wrap", mount["seal_wrap"], true)

	// This token cannot see whether the name is in use. The documented one can.
	out = runTicket(keys, log, policies, roles).Want(t, 1, "permission denied", "Stopped.").Stdout
	vault.Must(t, http.MethodPut, "sys/policies/acl/setup", map[string]any{"policy": doctest.Read(t, "deploy/vault/operator.hcl").Text})
	out += runAs("setup").Want(t, 0, "Created no SecretID").Stdout
	expect.Equal(t, "later wrapping tokens", strings.Count(out, "wrapping_token:"), 0)
}
