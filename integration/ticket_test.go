package integration_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"signet/integration"
	"signet/testutil/filetest"
)

// ticketConfig is a configuration with everything for which `signet vault init` prepares Vault:
// rings for three algorithms, two profiles in jwts, and a keeper. A profile describes JWTs that Signet
// signs for another service, such as GitHub. One profile has an imported key, and the other a key that
// Vault makes. %s is Vault's address.
const ticketConfig = `issuer: https://tokens.example.com
rings: [{name: es}, {name: hs, algorithm: HS256}, {name: ps, algorithm: PS256}]
redis: {insecure: true}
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

// TestTicket sets up Signet for a company in which another team operates Vault. Signet's operator
// has no token for Vault, so `signet vault init --dry-run` prints the commands that the other team
// must run, and the operator sends them in a ticket. The test runs the commands with the root
// token, and gives Signet the credentials that they print. Then `signet vault check` must find
// nothing. A second host gets its credentials in the same way.
func TestTicket(t *testing.T) {
	t.Parallel()
	integration.OnlyOn(t, integration.Process)
	openssl := integration.NeedProgram(t, "openssl", "openssl")
	vault := integration.NewVault(t)
	dir := t.TempDir()
	vault.EnableAudit(t)
	filetest.Write(t, filepath.Join(dir, "signet.yaml"), fmt.Sprintf(ticketConfig, vault.Addr))
	installVaultCommand(t, dir)
	// run runs a program in dir, and returns its output. env is added to the environment. It fails
	// the test if the program fails.
	run := func(env []string, stdin, name string, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Dir = dir
		cmd.Stdin = strings.NewReader(stdin)
		cmd.Env = append([]string{"HOME=" + dir, "PATH=" + dir + ":" + os.Getenv("PATH")}, env...)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
		}
		return string(out)
	}
	signet := integration.SignetBinary(t)
	vaultTeam := []string{"VAULT_ADDR=" + vault.Addr, "VAULT_TOKEN=" + vault.RootToken}
	// wantCheckPassed runs `signet vault check` with the root token, because only an operator may see
	// Vault's audit devices.
	wantCheckPassed := func(args ...string) {
		t.Helper()
		if out := run(vaultTeam, "", signet, append([]string{"vault", "check"}, args...)...); !strings.Contains(out, " checks passed\n") {
			t.Errorf("signet vault check: %s", out)
		}
	}

	// `signet init --ticket` writes a new configuration, and prints the same commands for it as
	// `signet vault init --dry-run`.
	initTicket := run(nil, "", signet, "init", "--dir", "new", "--issuer", "http://127.0.0.1:8080", "--vault", vault.Addr, "--redis", "127.0.0.1:6379", "--ticket")
	dryRun := run(nil, "", signet, "vault", "init", "--config", filepath.Join(dir, "new", "signet.yaml"), "--dry-run")
	if !strings.HasSuffix(initTicket, dryRun) || !strings.Contains(initTicket, "secret of the client app") {
		t.Errorf("signet init --ticket:\n%s\nand signet vault init:\n%s", initTicket, dryRun)
	}

	// The commands of the ticket import this key for the profile release-bot. Keys from GitHub have
	// the format PKCS#1, so this one has it too.
	run(nil, "", openssl, "genrsa", "-traditional", "-out", "PRIVATE-KEY.pem", "2048")
	// Nothing listens at this VAULT_ADDR, because the operator may not reach Vault at all.
	ticket := run([]string{"VAULT_ADDR=http://127.0.0.1:1"}, "", signet, "vault", "init", "--dry-run")
	printed := run(vaultTeam, ticket, "sh", "-e")
	credentials := regexp.MustCompile(`role_id +(\S+)\n(?:.*\n)*?wrapping_token: +(\S+)`).FindAllStringSubmatch(printed, -1)
	if len(credentials) != 2 {
		t.Fatalf("want credentials for the replicas and the keeper, got %d:\n%s\nby\n%s", len(credentials), printed, ticket)
	}
	// The command `unwrap` exchanges a wrapping token for the secret id, and writes the secret id into the
	// file that the configuration names.
	for i, role := range []string{"issuer", "keeper"} {
		roleID, wrappingToken := credentials[i][1], credentials[i][2]
		if err := os.Mkdir(filepath.Join(dir, role), 0o700); err != nil {
			t.Fatal(err)
		}
		filetest.Write(t, filepath.Join(dir, role, "role_id"), roleID)
		run(nil, wrappingToken+"\n", signet, "vault", "secret-id", "unwrap", fmt.Sprintf("--keeper=%t", role == "keeper"))
	}
	wantCheckPassed()
	out := run(vaultTeam, "", signet, "vault", "init", "--dry-run")
	if regexp.MustCompile(`(?m)^(would|missing) `).MatchString(out) {
		t.Errorf("something is still missing:\n%s", out)
	}
	if n := strings.Count(out, "BEGIN PUBLIC KEY"); n != 2 { // one for each of the jwts
		t.Errorf("%d public keys, want 2:\n%s", n, out)
	}

	// For the second host `signet init` writes an archive with the configuration and clients.yaml. On
	// standard error it prints the command that the other team must run for a secret id.
	filetest.Write(t, filepath.Join(dir, "clients.yaml"), "clients: [{id: a}]\n")
	run(nil, "", "sh", "-ec", "mkdir app2; "+signet+" init --for replica --host app2 --ticket 2>request | tar -xmf - -C app2")
	request := string(filetest.Read(t, filepath.Join(dir, "request")))
	command := regexp.MustCompile(`(?m)^  (vault write .*)$`).FindStringSubmatch(request)
	if command == nil || !strings.Contains(command[1], " metadata=host=app2,issuer=") {
		t.Fatalf("no command for the second host:\n%s", request)
	}
	_, wrappingToken, _ := strings.Cut(run(vaultTeam, "", "sh", "-c", command[1]), "wrapping_token:")
	run(nil, wrappingToken, signet, "vault", "secret-id", "unwrap", "--config", "app2/signet.yaml")
	wantCheckPassed("--config", "app2/signet.yaml")
}
