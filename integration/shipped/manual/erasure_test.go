package manual

import (
	"encoding/json"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/expect"
)

// TestErasure erases a federated user as the manual describes, from a live file, a rotated and
// compressed one, and the records of commands.
func TestErasure(t *testing.T) {
	harness.OnlyOn(t, harness.Process, harness.Docker) // needs Vault's audit log
	t.Parallel()
	harness.NeedProgram(t, "jq", "jq")
	const person, idp = `zelda.o+hara@example.com`, "https://idp.example.com"
	key, jwks := harness.NewClusterKey(t)
	portal, dir := harness.NewClient(t, "portal"), t.TempDir()
	stack := harness.New(t, &harness.Options{Audit: true, Records: dir, RetryOn503: true, LogLevel: "error", Clients: `  - id: portal
    secrets: ["` + portal.Hash + `"]
    grants: [token_exchange, refresh_token]
    users: [{issuer: idp, audience: portal}]
    audiences: [https://api.example.com]
issuers:
  - {name: idp, issuer: "` + idp + `", jwks: ` + jwks + "}\n"})
	replica := stack.Signet(0)
	logIn := func(user string, act any) (subject string) {
		now := time.Now().Unix()
		response := replica.Post(t, "/oauth2/token", portal, url.Values{
			"grant_type":         {"urn:ietf:params:oauth:grant-type:token-exchange"},
			"subject_token_type": {"urn:ietf:params:oauth:token-type:id_token"},
			"subject_token":      {harness.SignJWT(t, key, map[string]any{"iss": idp, "aud": "portal", "sub": user, "act": act, "iat": now, "exp": now + 300})},
		}).Want(t, http.StatusOK)
		subject, _ = harness.Claims(t, response.String(t, "access_token"))["sub"].(string)
		return subject
	}
	subject, bystander := logIn(person, nil), logIn("link@example.com", nil)
	replica.StartSession(t, stack.Demo, "user:link")
	logIn("ganon@example.com", map[string]string{"sub": person})
	signet := harness.Command{VaultToken: stack.Vault.RootToken, Program: harness.SignetForCommands(t)}
	signet.Run(t, "sessions", "revoke", "--subject", subject, "--yes", "--config", stack.Config(0)).Want(t, 0)
	replica.Stop(t)

	live := stack.Records(0)
	before := string(testutil.ReadFile(t, live))
	cut := strings.Index(before, bystander)
	cut += strings.IndexByte(before[cut:], '\n') + 1
	testutil.WriteFile(t, live+".1", before[:cut])
	testutil.WriteFile(t, live, before[cut:])
	RunShell(t, dir, "gzip *.1")
	allRecords := func() []string { return strings.Split(RunShell(t, dir, "gzip -dcf *"), "\n") }
	old := allRecords()

	script := testutil.TempFile(t, "erase.sh", doctest.Read(t, "docs/examples/audit/erase.sh").Text)
	erase := func(name string) string {
		return RunShell(t, dir, `sh "$SCRIPT" "$NAME" erased:1042 *`, "SCRIPT="+script, "NAME="+name)
	}
	if left := erase(subject) + erase(person); left != "" {
		t.Errorf("the script left these lines:\n%s", left)
	}
	if left := erase("link"); !strings.Contains(left, "user:link") {
		t.Errorf("got %q, want the lines in which the name is part of another", left)
	}
	edited := 0
	for i, line := range allRecords() {
		named := strings.Contains(old[i], "zelda")
		if strings.Contains(line, "zelda") || named == (line == old[i]) {
			t.Errorf("got %s\nfor %s", line, old[i])
		}
		if named {
			edited++
		}
	}
	if edited != 3 {
		t.Errorf("%d records named the person, want two tokens and a command", edited)
	}

	result := signet.Run(t, "audit", "reconcile", "--config", stack.Config(0), "--vault-log", stack.Vault.AuditLog(t), "--records", filepath.Join(dir, "*"), "-o", "json").Want(t, 3)
	var got struct {
		Summary struct{ Findings map[string]int }
	}
	if err := json.Unmarshal([]byte(result.Stdout), &got); err != nil {
		t.Fatal(err)
	}
	delete(got.Summary.Findings, "broken_anchor") // if an edited record was the last of its batch
	expect.Equal(t, "findings", got.Summary.Findings, map[string]int{"broken_chain": edited})
}
