package auditing_test

import (
	"bytes"
	"encoding/json"
	"net/http"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"signet/integration"
	"signet/testutil/filetest"
)

// auditor runs the audit commands as an auditor does, with a Vault token that has only the policy
// signet-auditor.
type auditor struct {
	stack  *integration.Stack
	token  string
	config string // the path of signet.yaml
}

// newAuditor returns an auditor with a new Vault token.
func newAuditor(t *testing.T, stack *integration.Stack) *auditor {
	t.Helper()
	_, body := stack.Vault.Do(t, stack.Vault.RootToken, http.MethodPost, "auth/token/create",
		map[string]any{"policies": []string{"signet-auditor"}, "no_default_policy": true})
	auth, _ := body["auth"].(map[string]any)
	token, _ := auth["client_token"].(string)
	if token == "" {
		t.Fatalf("no token for the auditor: %v", body)
	}
	return &auditor{stack: stack, token: token, config: stack.Config(0)}
}

// noInput is the standard input of a command that does not read any.
const noInput = ""

// run runs `signet audit` with the given arguments and standard input, decodes its JSON output into out,
// and returns its exit code.
func (a *auditor) run(t *testing.T, stdin string, out any, args ...string) (exitCode int) {
	t.Helper()
	formatFlag := "-o" // of all commands but report
	if args[0] == "report" {
		formatFlag = "--format"
	}
	args = slices.Concat([]string{"audit"}, args, []string{"--config", a.config, formatFlag, "json"})

	result := integration.Command{VaultToken: a.token, Stdin: stdin}.Run(t, args...)
	if err := json.Unmarshal([]byte(result.Stdout), out); err != nil {
		t.Fatalf("signet %v: %v\n%s", args, err, result.Stderr)
	}
	return result.Code
}

// The exit codes of `signet audit reconcile`.
const (
	exitClean = 0
	exitFound = 3 // misuse was found
)

// comparison is the output of `signet audit reconcile`.
type comparison struct {
	Findings []finding      `json:"findings"`
	Accepted []finding      `json:"accepted"`
	Summary  map[string]any `json:"summary"`
}

// finding has the members of a finding that the tests need.
type finding struct {
	Kind      string `json:"kind"`
	RequestID string `json:"request_id"`
	JTI       string `json:"jti"`
	Path      string `json:"path"`
	Replica   string `json:"replica"`
	Record    string `json:"record"`
	Message   string `json:"message"`
	Item      *int   `json:"item"`
	Count     int    `json:"count"`
	Requests  []string
	Time      time.Time
	Who       struct {
		DisplayName   string `json:"display_name"`
		Role          string `json:"role"`
		Host          string `json:"host"`
		Accessor      string `json:"accessor"`
		RemoteAddress string `json:"remote_address"`
	} `json:"who"`
}

// first returns the first finding, for the message of a failed test. There may be very many
// findings.
func (c *comparison) first() finding {
	if len(c.Findings) == 0 {
		return finding{}
	}
	return c.Findings[0]
}

// flags returns command-line arguments that repeat a flag for each value.
func flags(flag string, values []string) []string {
	var args []string
	for _, value := range values {
		args = append(args, flag, value)
	}
	return args
}

// reconcile compares one file of Vault's log with files of records.
func (a *auditor) reconcile(t *testing.T, log string, records []string, moreFlags ...string) (c comparison, exitCode int) {
	t.Helper()
	args := slices.Concat([]string{"reconcile", "--vault-log", log}, flags("--records", records), moreFlags)
	exitCode = a.run(t, noInput, &c, args...)
	return c, exitCode
}

// wantClean compares the current content of both logs. It fails the test if there is any finding.
// when says in messages at which point of the test that was.
func (a *auditor) wantClean(t *testing.T, when string) {
	t.Helper()
	log := a.copyLog(t) // before the records, so that the records declare all signatures in this copy
	got, exitCode := a.reconcile(t, log, a.copyRecords(t))
	if exitCode != exitClean || len(got.Findings) > 0 {
		t.Errorf("%s: exit code %d, %d findings, the first %+v", when, exitCode, len(got.Findings), got.first())
	}
	t.Logf("%s: %v", when, got.Summary)
}

// copyRecords copies the current records of all replicas, and returns the paths of the copies.
func (a *auditor) copyRecords(t *testing.T) (copies []string) {
	t.Helper()
	dir := t.TempDir()
	for _, path := range a.stack.AllRecords() {
		to := filepath.Join(dir, filepath.Base(path))
		copyLines(t, path, to)
		copies = append(copies, to)
	}
	return copies
}

// copyLog copies the current content of Vault's log, and returns the path of the copy.
func (a *auditor) copyLog(t *testing.T) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), "vault-audit.log")
	copyLines(t, a.stack.Vault.AuditLog(t), to)
	return to
}

// copyLines copies a file without its last line if that is not whole, because a process may still
// be writing it.
func copyLines(t *testing.T, from, to string) {
	t.Helper()
	text := filetest.Read(t, from)
	filetest.Write(t, to, text[:bytes.LastIndexByte(text, '\n')+1])
}
