package main

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/alicebob/miniredis/v2"
	"github.com/spf13/cobra"

	"signet/cmd/signet/internal/cli"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil/expect"
)

// An otherVaultRun is a command line's arguments, and what it does if the environment selects
// another Vault than the file.
type otherVaultRun struct {
	args    string // CLOSED stands for an address at which nothing listens
	refused bool   // it fails, and says how to continue
	reads   bool   // it reads the other Vault
	logs    bool   // it writes the configured Vault's revocation log, with the host's login
}

const anyKID = "PC4QlcUYcW5I5nWsWfnfFQcGwWfIkPFwQbs0nrRcLlE"

// otherVaultRuns must have an entry for every command.
var otherVaultRuns = map[string][]otherVaultRun{
	"audit accept":    {{args: "gap:2026-11-15T14:03-16:30 --reason planned --by ann"}},
	"audit check":     {{args: "--wait 1ms"}},
	"audit days":      {{}},
	"audit reconcile": {{}},
	"audit report":    {{args: "--format json"}},
	"audit status":    {{}},
	"audit tokens":    {{args: "--client orders"}},
	"audit trace":     {{args: "xF3kq0c1TtqdM5aDkRzAKA"}},
	"audit watch":     {{args: "--listen off"}},
	"check":           {{}},
	"client access":   {{}},
	"client add":      {{args: "shop --audience https://api.example.com"}},
	"client diff":     {{args: ". ."}},
	"client disable":  {{args: "orders"}},
	"client enable":   {{args: "orders"}},
	"client list":     {{}},
	"client match":    {{args: "token"}},
	"client new":      {{args: "--id shop --grant client_credentials --audience https://api.example.com"}},
	"client remove":   {{args: "orders --yes"}},
	"client secret":   {{args: "orders"}},
	"client show":     {{args: "orders"}},
	"client test":     {{args: "empty"}},
	"health":          {{}},
	"init":            {{args: "--dir ."}},
	"keeper":          {{args: "--check"}},
	"keys list":       {{reads: true}},
	"keys publish":    {{args: "--from http://CLOSED --out public"}},
	"keys retire":     {{args: "--force --yes", refused: true}},
	"keys revoke": {
		{args: "--all --force --yes", refused: true},
		{args: "--all --dry-run", refused: true},
		{args: "--yes --kid " + anyKID, refused: true},
		{args: "--yes --force --kid " + anyKID, refused: true, logs: true},
	},
	"keys rotate":            {{args: "--yes", refused: true}, {args: "--dry-run", refused: true}},
	"keys trim":              {{args: "--force --yes", refused: true}},
	"serve":                  {{args: "--check"}},
	"sessions list":          {{}},
	"sessions revoke":        {{args: "--subject user:alice --yes", logs: true}},
	"sessions revoke-all":    {{args: "--yes", refused: true}, {args: "--dry-run", refused: true}},
	"token":                  {{args: "--issuer http://CLOSED --client orders --client-secret-file token"}},
	"token check":            {{args: "token"}},
	"vault check":            {{reads: true}},
	"vault init":             {{refused: true}, {args: "--dry-run", reads: true}},
	"vault secret-id list":   {{args: "--keeper", reads: true}},
	"vault secret-id new":    {{args: "--keeper", refused: true}, {args: "--keeper --for app2", refused: true}},
	"vault secret-id unwrap": {{args: "--keeper"}},
	"vault secret-id revoke": {
		{args: "--keeper --for app2 --yes", refused: true},
		{args: "--keeper --logins --yes", refused: true},
		{args: "--signer accessor --yes", refused: true},
	},
	"version": {{}},
}

func TestOtherVaultRunsCoverEveryCommand(t *testing.T) {
	t.Parallel()
	var commands []string
	for queue := []*cobra.Command{newRootCommand()}; len(queue) > 0; queue = queue[1:] {
		queue = append(queue, queue[0].Commands()...)
		if queue[0].PreRunE != nil { // only command groups lack one
			commands = append(commands, strings.TrimPrefix(queue[0].CommandPath(), "signet "))
		}
	}
	slices.Sort(commands)

	expect.Equal(t, "commands in otherVaultRuns", slices.Sorted(maps.Keys(otherVaultRuns)), commands)
}

func TestNoCommandChangesAnotherVault(t *testing.T) {
	for command, runs := range otherVaultRuns {
		for _, run := range runs {
			for _, variable := range []string{"VAULT_ADDR", "VAULT_NAMESPACE"} {
				t.Run(variable+" "+command+" "+run.args, func(t *testing.T) {
					closed := clitest.ClosedAddr(t)
					configured, other := enterBesideOtherVault(t, variable, closed)

					code, output := runUntilDone(t, command+" "+strings.ReplaceAll(run.args, "CLOSED", closed))

					if code == clitest.ExitUsage {
						t.Fatalf("the command did not run:\n%s", output)
					}
					expect.Equal(t, "writes to the other Vault", other.writes(), nil)
					expect.Equal(t, "refused", strings.Contains(output, cli.ErrOtherVault.Error()), run.refused)
					if run.reads && other.count() == 0 {
						t.Errorf("the command did not read the other Vault:\n%s", output)
					}
					if run.refused {
						expect.Equal(t, "exit code", code, clitest.ExitFailed)
						clitest.WantContains(t, output, "unset "+variable, "a copy of signet.yaml")
					}
					if run.refused || run.logs {
						expect.Equal(t, "wrote to the configured Vault", len(configured.writes()) > 0, run.logs)
					}
				})
			}
		}
	}
}

// A recordingVault is a fake Vault that remembers its requests.
type recordingVault struct {
	http.Handler

	mu       sync.Mutex
	requests []string
}

func newRecordingVault(t *testing.T) *recordingVault {
	t.Helper()
	fake, _ := clitest.FakeTransit(t)
	return &recordingVault{Handler: fake}
}

func (v *recordingVault) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	v.mu.Lock()
	v.requests = append(v.requests, r.Method+" "+r.URL.Path)
	v.mu.Unlock()
	v.Handler.ServeHTTP(w, r)
}

func (v *recordingVault) count() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.requests)
}

// vaultQuery matches the requests that change nothing.
var vaultQuery = regexp.MustCompile(`^GET |/sys/(audit-hash/.*|capabilities-self|wrapping/lookup)$`)

// writes returns the requests that could have changed something.
func (v *recordingVault) writes() (writes []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, request := range v.requests {
		if !vaultQuery.MatchString(request) {
			writes = append(writes, request)
		}
	}
	return writes
}

// enterBesideOtherVault changes to the directory of a new deployment, and points variable at
// another Vault that has keys of the same names.
func enterBesideOtherVault(t *testing.T, variable, closed string) (configured, other *recordingVault) {
	t.Helper()
	configured, other = newRecordingVault(t), newRecordingVault(t)
	otherServer := httptest.NewServer(other)
	t.Cleanup(otherServer.Close)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Vault-Namespace") == "staging" {
			other.ServeHTTP(w, r)
			return
		}
		configured.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)

	const clients = "clients:\n  - id: orders\n    grants: [client_credentials]\n    audiences: [api]\n"
	redis := miniredis.RunT(t)
	clitest.NewReplica(t, redis, "app1")(clients) // otherwise `signet check` waits for a report

	t.Setenv("VAULT_TOKEN", "operator-token")
	t.Setenv(variable, map[string]string{"VAULT_ADDR": otherServer.URL, "VAULT_NAMESPACE": "staging"}[variable])
	t.Chdir(clitest.NewDir(t, map[string]string{
		"signet.yaml": fmt.Sprintf(`issuer: http://%[1]s
listen: {address: "127.0.0.1:0"}
ops: {address: %[1]q}
vault: {address: %[2]q, insecure: true, auth: {method: token, token: {file: token}}}
keeper: {vault: {auth: {method: approle, role_id: {file: role_id}, secret_id: {file: secret_id}}}}
rings: [{name: signet-es256}]
redis: {addresses: [%[3]q], insecure: true}
auditor: {vault_log: "vault-%%Y%%m%%d.log", records: "records-%%Y%%m%%d.jsonl", results: ., accept: accepted, since: 2026-01-01T00:00:00Z}
`, closed, server.URL, redis.Addr()),
		"clients.yaml": clients,
		"token":        "host",
		"role_id":      "keeper",
		"secret_id":    "keeper",
		"accepted":     "",
		"empty":        "",
	}))
	return configured, other
}

// runUntilDone runs a command line with empty input. It stops the watch once that has printed
// something.
func runUntilDone(t *testing.T, line string) (code int, output string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	out := &notifyingWriter{notify: func() {}}
	if strings.HasPrefix(line, "audit watch") {
		out.notify = cancel
	}

	root := newRootCommand()
	root.SetIn(strings.NewReader(""))
	code = cli.Run(ctx, root, strings.Fields(line), out, out)
	return code, out.text.String()
}

// A notifyingWriter calls notify after each write. It is safe for concurrent use.
type notifyingWriter struct {
	notify func()

	mu   sync.Mutex
	text strings.Builder
}

func (w *notifyingWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	defer w.notify()
	return w.text.Write(p)
}
