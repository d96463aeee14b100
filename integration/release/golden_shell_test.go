package release_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"signet/integration"
	"signet/testutil/filetest"
)

// shell runs commands of signet in a directory that has several configurations.
type shell struct {
	stack *integration.Stack
	dir   string
	// service has the addresses of services.yaml. A command that runs a replica or a keeper with
	// this file serves there.
	service *integration.Signet
}

// algorithms are the algorithms of the rings in many.yaml: one of each family.
var algorithms = []string{"ES256", "RS256", "PS256", "EdDSA", "HS256"}

// newShell writes the configurations:
//   - signet.yaml has the servers and the rings of the stack;
//   - away.yaml has the addresses of a Vault and a Redis that do not answer;
//   - unfit.yaml has an algorithm that does not fit the ring's key;
//   - bad.yaml is invalid;
//   - many.yaml has a ring for each of the algorithms;
//   - services.yaml is for running `signet serve` and `signet keeper`.
func newShell(t *testing.T, stack *integration.Stack) *shell {
	t.Helper()
	s := &shell{stack: stack, dir: t.TempDir()}
	unreachable := integration.NewProxy(t, "")
	unreachable.Cut()
	// login returns the settings for the login to Vault, with the credentials in a directory.
	login := func(dir string) string {
		return fmt.Sprintf("auth: {method: approle, role_id: {file: %[1]s/role_id}, secret_id: {file: %[1]s/secret_id}}", dir)
	}
	// config returns a configuration with the addresses of Vault and Redis, and the rings.
	config := func(vault, redis string, rings ...string) string {
		return fmt.Sprintf(`issuer: https://tokens.example.com
vault: {address: "http://%s", insecure: true, %s}
redis: {addresses: ["%s"], insecure: true}
rings: [%s]
`, vault, login(stack.CredentialsDir), redis, strings.Join(rings, ", "))
	}
	const anyPorts = "listen: {address: \"127.0.0.1:0\"}\nops: {address: \"127.0.0.1:0\"}\n"
	const es, hs = "{name: signet-es256}", "{name: signet-hs256, algorithm: HS256}"
	vault, redis := stack.VaultLink.Addr, stack.RedisLink.Addr

	s.write(t, "signet.yaml", config(vault, redis, es, hs), anyPorts)
	s.write(t, "away.yaml", config(unreachable.Addr, unreachable.Addr, es, hs), anyPorts)
	s.write(t, "unfit.yaml", config(vault, redis, "{name: signet-es256, algorithm: EdDSA}"), anyPorts)
	s.write(t, "bad.yaml", "isuer: https://tokens.example.com\n")

	var many []string // rings
	for _, algorithm := range algorithms {
		many = append(many, fmt.Sprintf("{name: signet-%s, algorithm: %s}", strings.ToLower(algorithm), algorithm))
	}
	s.write(t, "many.yaml", config(vault, redis, many...), anyPorts)

	// With drain: 0s the service ends at once after SIGTERM.
	public, ops := integration.FreeAddr(t), integration.FreeAddr(t)
	s.service = &integration.Signet{URL: "http://" + public, OpsURL: "http://" + ops}
	s.write(t, "services.yaml", config(vault, redis, es, hs),
		fmt.Sprintf("listen: {address: %q, drain: 0s}\nops: {address: %q}\nkeeper: {vault: {%s}}\n", public, ops, login(stack.KeeperCredentialsDir)))
	s.write(t, "clients.yaml", s.read(t, filepath.Join(filepath.Dir(stack.Config(0)), "clients.yaml")))
	return s
}

// read reads a file of the shell's directory, or one with an absolute path.
func (s *shell) read(t *testing.T, path string) string {
	t.Helper()
	if !filepath.IsAbs(path) {
		path = filepath.Join(s.dir, path)
	}
	text := filetest.Read(t, path)
	return string(text)
}

// write writes a file of the shell's directory.
func (s *shell) write(t *testing.T, name string, text ...string) {
	t.Helper()
	filetest.Write(t, filepath.Join(s.dir, name), strings.Join(text, ""))
}

// copyLogs writes logs for the audit commands:
//   - audit.log and records.jsonl are Vault's audit log and the replica's issuance records;
//   - misuse.log also has a signature that is not in the records;
//   - in gap.jsonl a record is missing.
func (s *shell) copyLogs(t *testing.T) {
	t.Helper()
	readLines := func(path string) []string {
		all := strings.SplitAfter(s.read(t, path), "\n")
		return all[:len(all)-1] // the last line may be half written
	}
	// Vault's log is copied before the records. So the records have every signature in the copied
	// log, even if the replica signs something in between.
	s.write(t, "audit.log", readLines(s.stack.Vault.AuditLog(t))...)
	records := readLines(s.stack.Records(0))
	s.write(t, "records.jsonl", records...)
	s.write(t, "gap.jsonl", slices.Delete(records, 5, 6)...)
	// Sign the text "secret" without Signet.
	s.stack.Vault.Must(t, http.MethodPost, "transit/sign/signet-es256", map[string]any{"input": "c2VjcmV0"})
	s.write(t, "misuse.log", readLines(s.stack.Vault.AuditLog(t))...)
}

// run runs a command of signet in the directory, with the root token of Vault. `signet serve` and
// `signet keeper` run until they are stopped: for them run calls whileRunning, and then sends
// SIGTERM.
func (s *shell) run(t *testing.T, line string, whileRunning ...func()) (code int, stdout string) {
	t.Helper()
	program := integration.SignetForCommands(t) // the first call builds it, which may take minutes on a busy machine
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, strings.Fields(line)...)
	cmd.Dir = s.dir
	// If VAULT_ADDR is empty, the command uses Vault's address in its configuration.
	cmd.Env = append(os.Environ(), "VAULT_ADDR=", "VAULT_NAMESPACE=", "VAULT_CACERT=", "VAULT_TOKEN="+s.stack.Vault.RootToken)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	for _, useService := range whileRunning {
		useService()
		_ = cmd.Process.Signal(syscall.SIGTERM) // an error means that it has ended, which its exit code shows
	}
	if err := cmd.Wait(); err != nil && !errors.As(err, new(*exec.ExitError)) {
		t.Fatal(err)
	}
	t.Logf("signet %s: exit code %d\n%.1000s", line, cmd.ProcessState.ExitCode(), errs.String())
	return cmd.ProcessState.ExitCode(), out.String()
}

// runPatiently runs a command up to five times, until it ends with an expected exit code or with
// one other than 1. On a busy machine the exit code 1 may only mean that Vault or Redis was too
// slow.
func (s *shell) runPatiently(t *testing.T, line string, expected ...string) (code, stdout string) {
	t.Helper()
	for range 5 {
		n, out := s.run(t, line)
		code, stdout = strconv.Itoa(n), out
		if n != 1 || slices.Contains(expected, code) {
			break
		}
	}
	return code, stdout
}

// must runs a command, and fails the test if the command fails.
func (s *shell) must(t *testing.T, line string) {
	t.Helper()
	if code, _ := s.runPatiently(t, line, "0"); code != "0" {
		t.Fatalf("signet %s: exit code %s", line, code)
	}
}
