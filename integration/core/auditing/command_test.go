package auditing_test

import (
	"bytes"
	"encoding/json"
	"net/http"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
)

// auditor runs `signet audit` commands with a Vault token that has only the signet-auditor policy.
type auditor struct {
	stack  *harness.Stack
	token  string
	config string // path to signet.yaml
}

func newAuditor(t *testing.T, stack *harness.Stack) *auditor {
	t.Helper()
	_, body := stack.Vault.Do(t, stack.Vault.RootToken, http.MethodPost, "auth/token/create",
		map[string]any{"policies": []string{"signet-auditor"}, "no_default_policy": true})
	auth, _ := body["auth"].(map[string]any)
	token, _ := auth["client_token"].(string)
	if token == "" {
		t.Fatalf("creating the auditor's token: %v", body)
	}
	return &auditor{stack: stack, token: token, config: stack.Config(0)}
}

// noInput is an empty standard input.
const noInput = ""

// run runs `signet audit`, decodes its JSON output into out and returns its exit code.
func (a *auditor) run(t *testing.T, stdin string, out any, args ...string) (exitCode int) {
	t.Helper()
	formatFlag := "-o"
	if args[0] == "report" {
		formatFlag = "--format"
	}
	args = slices.Concat([]string{"audit"}, args, []string{"--config", a.config, formatFlag, "json"})

	result := harness.Command{VaultToken: a.token, Stdin: stdin, Program: harness.SignetForCommands(t)}.Run(t, args...)
	if err := json.Unmarshal([]byte(result.Stdout), out); err != nil {
		t.Fatalf("signet %v: %v\n%s", args, err, result.Stderr)
	}
	return result.Code
}

// Exit codes of `signet audit reconcile`.
const (
	exitClean    = 0
	exitFindings = 3 // misuse was found
)

// reconcileOutput is the output of `signet audit reconcile`.
type reconcileOutput struct {
	Findings []finding      `json:"findings"`
	Accepted []finding      `json:"accepted"`
	Summary  map[string]any `json:"summary"`
}

// finding holds the fields of a reconciliation finding that the tests use.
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
	Principal struct {
		DisplayName   string `json:"display_name"`
		Role          string `json:"role"`
		Host          string `json:"host"`
		Accessor      string `json:"accessor"`
		RemoteAddress string `json:"remote_address"`
	} `json:"who"`
}

// first returns the first finding, if any, to keep failure messages short.
func (out *reconcileOutput) first() finding {
	if len(out.Findings) == 0 {
		return finding{}
	}
	return out.Findings[0]
}

// repeatFlag returns command-line arguments that pass flag once for each of the values.
func repeatFlag(flag string, values []string) []string {
	var args []string
	for _, value := range values {
		args = append(args, flag, value)
	}
	return args
}

// reconcile reconciles one Vault audit log with the given records files.
func (a *auditor) reconcile(t *testing.T, log string, records []string, moreFlags ...string) (out reconcileOutput, exitCode int) {
	t.Helper()
	args := slices.Concat([]string{"reconcile", "--vault-log", log}, repeatFlag("--records", records), moreFlags)
	exitCode = a.run(t, noInput, &out, args...)
	return out, exitCode
}

// wantClean asserts that reconciling the current logs yields no findings. The label
// identifies the check in failure messages.
func (a *auditor) wantClean(t *testing.T, label string) {
	t.Helper()
	log := a.copyLog(t) // copy the log first, so that the records cover every signature in it
	got, exitCode := a.reconcile(t, log, a.copyRecords(t))
	if exitCode != exitClean || len(got.Findings) > 0 {
		t.Errorf("%s: got exit code %d and %d findings, starting with %+v", label, exitCode, len(got.Findings), got.first())
	}
	t.Logf("%s: %v", label, got.Summary)
}

// copyRecords snapshots every replica's records and returns the paths of the copies.
func (a *auditor) copyRecords(t *testing.T) (copies []string) {
	t.Helper()
	dir := t.TempDir()
	for _, path := range a.stack.AllRecords() {
		dst := filepath.Join(dir, filepath.Base(path))
		copyLines(t, path, dst)
		copies = append(copies, dst)
	}
	return copies
}

// copyLog snapshots Vault's audit log and returns the path of the copy.
func (a *auditor) copyLog(t *testing.T) string {
	t.Helper()
	dst := filepath.Join(t.TempDir(), "vault-audit.log")
	copyLines(t, a.stack.Vault.AuditLog(t), dst)
	return dst
}

// copyLines copies a file. It drops an incomplete last line, since the file may still be
// open for writing.
func copyLines(t *testing.T, src, dst string) {
	t.Helper()
	text := testutil.ReadFile(t, src)
	testutil.WriteFile(t, dst, text[:bytes.LastIndexByte(text, '\n')+1])
}
