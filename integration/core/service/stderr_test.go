package service_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
)

// A scriptLine is a command line that succeeds, with the number of lines that it writes to stderr.
// No number may grow: each is at most that of 0.22.0, or zero for a later command.
type scriptLine struct {
	line   string
	stderr int
}

const (
	anyBranch = `--grant client_credentials --audience api --assertion {"issuer":"ci","claims":{"repository_id":"1"}}`
	bothLogs  = "--vault-log vault.log --records records.jsonl"
)

// linesBesideReplica run while the replica does.
var linesBesideReplica = []scriptLine{
	{"version", 0},
	{"health", 0},
	{"serve --check", 2}, // the harness's short durations get warnings
	{"serve --check --without-secrets", 2},
	{"check", 0},
	{"check -o json", 0},
	{"token --issuer $ISSUER --client demo --client-secret-file secret", 0},
	{"token check token.jwt --issuer $ISSUER --audience https://api.example.com", 0},
	{"token check token.jwt --issuer $ISSUER --audience https://api.example.com -o json", 0},

	{"client list", 1},
	{"client list -o json", 1},
	{"client show portal", 0},
	{"client show portal -o json", 0},
	{"client access", 0},
	{"client access -o json", 0},
	{"client diff signet.yaml signet.yaml", 0},
	{"client diff signet.yaml signet.yaml -o json", 0},
	{"client match claims.json", 0},
	{"client match claims.json -o json", 0},
	{"client test test.json", 0},
	{"client test test.json -o json", 0},
	{"client new --id job " + anyBranch, 4},
	{"client add job " + anyBranch, 0},
	{"client add job -o json " + anyBranch, 0},
	{"client add orders --audience api", 1},
	{"client secret other", 0},
	{"client secret other -o json", 0},
	{"client disable other", 0},
	{"client enable other", 0},
	{"client remove billing --yes", 2},

	{"sessions list", 0},
	{"sessions list --subject user:alice -o json", 0},
	{"sessions revoke --subject user:left --yes", 0},
	{"sessions revoke --client billing --yes", 0},
	{"sessions revoke-all --dry-run", 0},
	{"keys list", 0},
	{"keys list -o json", 0},
	{"keys rotate --dry-run", 0},
	{"keys retire --yes", 1},
	{"keys trim --yes", 1},
	{"keys revoke --all --dry-run", 0},
	{"keys publish --from $ISSUER --out public", 0},

	{"audit check --config auditor.yaml", 0},
	{"audit days --config auditor.yaml", 0},
	{"audit days --config auditor.yaml -o json", 0},
}

// linesAfterReplica run once the logs are complete.
var linesAfterReplica = []scriptLine{
	{"audit tokens --records records.jsonl", 1},
	{"audit tokens --records records.jsonl -o json", 1},
	{"audit tokens --records records.jsonl -o csv", 1},
	{"audit report --out report.html " + bothLogs, 0},
	{"audit report --format csv " + bothLogs, 0},
	{"audit report --format json " + bothLogs, 0},
	{"audit trace token.jwt " + bothLogs, 0},
	{"audit trace token.jwt -o json " + bothLogs, 0},
	{"audit reconcile " + bothLogs, 0},
	{"audit reconcile -o json " + bothLogs, 0},

	{"vault check", 2},
	{"vault check -o json", 2},
	{"vault init", 0},
	{"vault secret-id list", 0},
	{"vault secret-id list -o json", 0},
	{"vault secret-id new --for app2", 5},
	{"vault secret-id revoke --for app2 --dry-run", 0},
	{"init --name shop --dir shop --issuer $ISSUER --vault $VAULT --redis $REDIS --dry-run", 0},
}

// notedClients are valid and have no warnings, but invite advice.
const notedClients = `  - {id: billing, grants: [client_credentials], audiences: [api], keys: {file: platform.json, audience: any}}
  - {id: portal, grants: [token_exchange], audiences: [api], users: [{issuer: idp, audience: portal, subject: "idp:{email}"}]}
issuers:
  - {name: idp, issuer: "https://idp.example.com", jwks: {file: platform.json}}
  - {name: ci, issuer: "https://token.actions.githubusercontent.com", jwks: {file: platform.json}}
`

// On a healthy deployment, no command may write more to a script's stderr than it used to, because
// cron would start to send mail. The test counts warnings too, so advice cannot pass for one.
func TestScriptsGetNoNewLinesOnStderr(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process) // `audit check` needs the live audit log, which a container does not share
	s := newScriptShell(t)

	for _, l := range linesBesideReplica {
		t.Run(l.line, func(t *testing.T) { s.check(t, l) })
	}
	s.stack.Signet(0).Stop(t)
	for _, l := range linesAfterReplica {
		t.Run(l.line, func(t *testing.T) { s.check(t, l) })
	}

	// The stderr of the keeper and the watch is their log, `audit status` needs a watch, and the others
	// use up their input.
	exempt := []string{"keeper", "audit watch", "audit status", "audit accept", "vault secret-id unwrap"}
	for _, command := range subcommands(t) {
		runsCommand := func(l scriptLine) bool { return strings.HasPrefix(l.line+" ", command+" ") }
		if !slices.Contains(exempt, command) && !slices.ContainsFunc(slices.Concat(linesBesideReplica, linesAfterReplica), runsCommand) {
			t.Errorf("signet %s was not run", command)
		}
	}
}

// A scriptShell runs commands in the directory of a deployment, with pipes for their output.
type scriptShell struct {
	harness.Command

	stack     *harness.Stack
	clients   []byte // the original clients file
	variables *strings.Replacer
}

func newScriptShell(t *testing.T) *scriptShell {
	t.Helper()
	_, jwks := harness.NewClusterKey(t)
	stack := harness.New(t, &harness.Options{
		Keeper:      true,
		Audit:       true,
		RetryOn503:  true,
		Clients:     notedClients,
		BeforeServe: func(s *harness.Stack) { testutil.WriteIn(t, filepath.Dir(s.Config(0)), "platform.json", jwks) },
	})
	dir := filepath.Dir(stack.Config(0))
	s := &scriptShell{
		Command: harness.Command{VaultToken: stack.Vault.RootToken, Dir: dir, Program: harness.SignetForCommands(t)},
		stack:   stack,
		clients: testutil.ReadFile(t, filepath.Join(dir, "clients.yaml")),
	}

	const claims = `{"iss": "https://idp.example.com", "aud": "portal", "sub": "1", "email": "a@example.com", "email_verified": true}`
	config := string(testutil.ReadFile(t, stack.Config(0)))
	access, _ := stack.Signet(0).StartSession(t, stack.Demo, "user:alice")
	for name, text := range map[string]string{
		"signet.yaml": config,
		"auditor.yaml": config + "auditor: {vault_log: '%Y%m%d.vault', records: '%Y%m%d.records', accept: accepted, results: results, since: " +
			time.Now().UTC().Format(time.RFC3339) + "}\n",
		"accepted":    "",
		"secret":      stack.Demo.Secret,
		"token.jwt":   access,
		"claims.json": claims,
		"test.json":   `{"claims": ` + claims + `, "expect": "portal", "user": "idp:a@example.com", "reject": {"another application": {"aud": "other"}}}`,
	} {
		testutil.WriteIn(t, dir, name, text)
	}
	s.link(t, "vault.log", "records.jsonl")
	s.Run(t, "vault", "secret-id", "new", "--for", "app2").Want(t, 0) // so that every attempt finds a previous one

	s.variables = strings.NewReplacer("$ISSUER", stack.Signet(0).URL, "$VAULT", stack.Vault.Addr, "$REDIS", stack.Redis.Addr)
	return s
}

// link makes the live logs available under the given names.
func (s *scriptShell) link(t *testing.T, vaultLog, records string) {
	t.Helper()
	for name, target := range map[string]string{vaultLog: s.stack.Vault.AuditLog(t), records: s.stack.Records(0)} {
		if err := os.Symlink(target, filepath.Join(s.Dir, name)); err != nil && !errors.Is(err, os.ErrExist) {
			t.Fatal(err)
		}
	}
}

// check repeats a line that does not behave as expected. On a busy machine, a run can time out or report
// its progress, whereas a new note appears in every run.
func (s *scriptShell) check(t *testing.T, l scriptLine) {
	t.Helper()
	if strings.HasPrefix(l.line, "audit check") && os.Geteuid() == 0 {
		l.stderr++ // root is told to use the job's user
	}

	wantCode := 0
	if strings.HasPrefix(l.line, "check") {
		wantCode = 3 // the harness's issuer URL uses http, which cannot be accepted
	}

	var r harness.Result
	var lines int
	for range 10 {
		today := time.Now().UTC().Format("20060102")
		s.link(t, today+".vault", today+".records")

		r = s.Run(t, strings.Fields(s.variables.Replace(l.line))...)
		s.restoreClients(t)

		lines = len(slices.Collect(strings.Lines(r.Stderr)))
		if r.Code == wantCode && lines == l.stderr {
			return
		}
	}
	r.Want(t, wantCode)
	t.Errorf("got %d lines on stderr, want %d; print new advice with cli.Notef\n%s", lines, l.stderr, r.Stderr)
}

// restoreClients undoes any edit. It replaces the file atomically, because the replica watches it.
func (s *scriptShell) restoreClients(t *testing.T) {
	t.Helper()
	path := filepath.Join(s.Dir, "clients.yaml")
	testutil.WriteFile(t, path+".new", s.clients)
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
}
