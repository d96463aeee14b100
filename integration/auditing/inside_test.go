package auditing_test

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/integration"
	"signet/testutil/filetest"
)

// margin is the --margin of the comparisons in this file: the longest time between a declaration
// and its signature that is in order. It is short, because the test has to wait longer than that
// for a misuse.
const margin = time.Second

// TestInside has two replicas issue tokens while users log out, Vault stands still, and a replica
// is restarted. There must be no finding. Then a thief who has root on a replica's host misuses the
// credentials there in three ways: see signAsOwnRole, signDeclaredLater and restoreSession. Each
// misuse must be found with its login and its time, even if the records are given with the newest
// first.
func TestInside(t *testing.T) {
	integration.OnlyOn(t, integration.Process) // the test stops Vault's process for a while
	for form, initFlags := range logForms {
		t.Run(form, func(t *testing.T) {
			stack := integration.New(t, &integration.Options{Replicas: 2, Audit: true, InitFlags: initFlags, Times: &times, LogLevel: "error"})
			a := newAuditor(t, stack)
			workEventfully(t, stack)
			log := a.copyLog(t) // before the records, so that the records declare all signatures in this copy
			got, exitCode := a.reconcileWithMargin(t, log, a.copyRecords(t))
			if exitCode != exitClean || len(got.Findings) > 0 {
				t.Fatalf("a false alarm: exit code %d, %+v", exitCode, got.Findings)
			}

			m := newMisuser(stack)
			m.signAsOwnRole(t)
			m.signDeclaredLater(t)
			m.restoreSession(t)

			log = a.copyLog(t)
			records := a.copyRecords(t)
			a.wantInsideMisuse(t, "records as written", log, records)
			for _, path := range records {
				reverseLines(t, path)
			}
			a.wantInsideMisuse(t, "newest record first", log, records)
			a.wantDespiteMadeUpRecords(t, log, records, m)
			a.wantRewrittenRecords(t, log)
			a.wantRestoredAgain(t, m)
		})
	}
}

// reconcileWithMargin compares one file of Vault's log with files of records, with the short
// margin.
func (a *auditor) reconcileWithMargin(t *testing.T, log string, records []string, moreFlags ...string) (c comparison, exitCode int) {
	t.Helper()
	args := slices.Concat([]string{"reconcile", "--margin", margin.String(), "--vault-log", log}, flags("--records", records), moreFlags)
	exitCode = a.run(t, noInput, &c, args...)
	return c, exitCode
}

// reverseLines reverses the order of the lines in a file.
func reverseLines(t *testing.T, path string) {
	t.Helper()
	rows := strings.SplitAfter(string(filetest.Read(t, path)), "\n")
	slices.Reverse(rows)
	filetest.Write(t, path, strings.Join(rows, ""))
}

// workEventfully has replicas issue tokens while users log out, while Vault stands still, and after
// the restart of a replica.
func workEventfully(t *testing.T, stack *integration.Stack) {
	t.Helper()
	const callers = 8
	l := &load{stack: stack}

	// Users log out.
	var logouts sync.WaitGroup
	logouts.Go(func() {
		for i := range 20 {
			logOutWhileRefreshing(t, stack, fmt.Sprint("user:out-", i))
		}
	})
	l.runUntil(t, callers, func(tokens int) bool { return tokens >= 60 })
	logouts.Wait()

	// Vault stands still for so long that it signs some declared tokens only after the margin.
	vault := processOf(t, stack.Vault.Addr)
	if err := vault.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = vault.Signal(syscall.SIGCONT) }) // if the test fails here: a stopped process cannot end
	stopped := time.Now()
	l.runUntil(t, callers, func(int) bool { return time.Since(stopped) > 3*margin })
	if err := vault.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}

	stack.Restart(t, stack.Signet(0))
	l.runUntil(t, callers, func(tokens int) bool { return tokens >= 120 }) // the 60 of before, and 60 more
}

// logOutWhileRefreshing begins a session. Then it refreshes the session at one replica, and revokes
// it at the other replica at the same time.
func logOutWhileRefreshing(t *testing.T, stack *integration.Stack, subject string) {
	t.Helper()
	reply, err := stack.Signet(0).TryPostJSON("/v1/tokens", stack.Demo, map[string]any{"subject": subject, "refresh": true})
	refresh, ok := reply.JSON["refresh_token"].(string)
	if err != nil || !ok {
		t.Errorf("no session: %v, %v", err, reply.JSON)
		return
	}
	var both sync.WaitGroup
	both.Go(func() { // the answer does not matter: either request may come first
		_, _ = stack.Signet(0).TryPost("/oauth2/token", stack.Demo, url.Values{"grant_type": {"refresh_token"}, "refresh_token": {refresh}})
	})
	both.Go(func() {
		_, _ = stack.Signet(1).TryPost("/oauth2/revoke", stack.Demo, url.Values{"token": {refresh}})
	})
	both.Wait()
}

// processOf returns the child process of this test that has the port of addr in its command line.
func processOf(t *testing.T, addr string) *os.Process {
	t.Helper()
	port := addr[strings.LastIndexByte(addr, ':'):]
	commandLines, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range commandLines {
		commandLine, err := os.ReadFile(path)
		if err != nil || !strings.Contains(string(commandLine), port) {
			continue // the process does not name the port, or has ended
		}
		dir := filepath.Dir(path)
		status, err := os.ReadFile(filepath.Join(dir, "status"))
		if err != nil || !strings.Contains(string(status), fmt.Sprintf("PPid:\t%d\n", os.Getpid())) {
			continue // the child of another process
		}
		pid, err := strconv.Atoi(filepath.Base(dir))
		if err != nil {
			t.Fatal(err)
		}
		process, err := os.FindProcess(pid)
		if err != nil {
			t.Fatal(err)
		}
		return process
	}
	t.Fatalf("no process of this test serves %s", addr)
	return nil
}

// ownRole is the name of a role that the misuser creates in Vault.
const ownRole = "nightly-issuer"

// signAsOwnRole creates a role that is not one of Signet's, logs in with it, and has Signet's key
// sign an undeclared input.
func (m *misuser) signAsOwnRole(t *testing.T) {
	t.Helper()
	const path = "auth/approle/role/" + ownRole
	vault := m.stack.Vault
	vault.Must(t, http.MethodPost, path, map[string]any{"token_policies": "signet-issuer"})
	roleID, _ := vault.Must(t, http.MethodGet, path+"/role-id", nil)["role_id"].(string)
	secretID, _ := vault.Must(t, http.MethodPost, path+"/secret-id", map[string]any{})["secret_id"].(string)
	token := vault.Login(t, roleID, secretID)
	m.do(t, token, "own role", "transit/sign/"+ring, signRequest(1, signItem{Input: madeUpInput("own role")}))
}

// signDeclaredLater takes a token from the records that a replica declared, but could not have
// signed, because it did not reach Vault. After the margin, the misuser logs in with the replica's
// credentials and has Vault sign that token.
func (m *misuser) signDeclaredLater(t *testing.T) {
	t.Helper()
	m.stack.VaultLink.Cut() // the replicas lose their connection to Vault
	reply, err := m.stack.Signet(0).TryPost("/oauth2/token", m.stack.Demo, url.Values{"grant_type": {"client_credentials"}})
	if err == nil && reply.Status == http.StatusOK {
		t.Fatal("a token was issued without Vault")
	}
	m.stack.VaultLink.Restore()
	tokens := readTokens(t, m.stack.Records(0))
	declared := tokens[len(tokens)-1]

	waitBeyondMargin(t)
	m.do(t, loginAsIssuer(t, m.stack), "signed later", "transit/sign/"+ring, signRequest(1, signItem{Input: declared.Input, Reference: declared.JTI}))
}

// restoreSession puts a session back into Redis after its end, and refreshes it.
func (m *misuser) restoreSession(t *testing.T) {
	t.Helper()
	replica := m.stack.Signet(0)
	demo := m.stack.Demo
	redisClient := m.stack.Redis.Client
	access, refresh := replica.Pair(t, demo, "user:mallory")
	key := "signet:s:" + claimsOf(t, access).SID
	session := redisClient.Get(t.Context(), key).Val()
	replica.Post(t, "/oauth2/revoke", demo, url.Values{"token": {refresh}}).Want(t, http.StatusOK)
	waitBeyondMargin(t)
	if err := redisClient.Set(t.Context(), key, session, redis.KeepTTL).Err(); err != nil {
		t.Fatal(err)
	}
	m.restoredAt = time.Now()
	reply := replica.Refresh(t, demo, refresh).Want(t, http.StatusOK)
	m.restored = claimsOf(t, reply.String(t, "access_token"))
	m.refresh = reply.String(t, "refresh_token")
}

// waitBeyondMargin waits for longer than the margin.
func waitBeyondMargin(t *testing.T) {
	t.Helper()
	from := time.Now()
	integration.Eventually(t, time.Minute, "the margin has passed", func() bool { return time.Since(from) > 2*margin })
}

// wantInsideMisuse compares the logs. It fails the test unless the findings are those in wanted below,
// each with the role that did it. form says in messages how the records were given.
func (a *auditor) wantInsideMisuse(t *testing.T, form, log string, records []string) {
	t.Helper()
	got, exitCode := a.reconcileWithMargin(t, log, records)
	if exitCode != exitFound {
		t.Errorf("%s: exit code %d, want %d", form, exitCode, exitFound)
	}
	type kindAndRole struct{ kind, role string }
	wanted := map[kindAndRole]bool{
		{"other_login", ownRole}:                  true, // by signAsOwnRole
		{"undeclared_signature", ownRole}:         true, // by signAsOwnRole
		{"undeclared_signature", "signet-issuer"}: true, // by signDeclaredLater
		{"ended_session", ""}:                     true, // by restoreSession; no role, because only records show it
	}
	for _, f := range got.Findings {
		one := kindAndRole{f.Kind, f.Who.Role}
		if !wanted[one] {
			t.Errorf("%s: a finding for something that did not happen, or a second one: %+v", form, f)
			continue
		}
		delete(wanted, one)
		if one.role != "" && f.Who.RemoteAddress == "" {
			t.Errorf("%s: the finding does not name the address: %+v", form, f)
		}
		if f.Time.IsZero() {
			t.Errorf("%s: the finding has no time: %+v", form, f)
		}
	}
	if len(wanted) > 0 {
		t.Errorf("%s: not found: %v", form, wanted)
	}
}

// wantDespiteMadeUpRecords adds two made-up chains of replicas that do not exist. The record of the first has a high number,
// so the older records of that replica seem to be missing. The second says that the restored session ended only just before
// its token, and that this token was not handed out. The undeclared signature of signAsOwnRole and the restored session must
// be found nevertheless.
func (a *auditor) wantDespiteMadeUpRecords(t *testing.T, log string, records []string, m *misuser) {
	t.Helper()
	madeUp := audit.Record{V: audit.Version, Seq: 3131, Time: time.Now(), Replica: "signet-9", Event: audit.EventKeys, Prev: audit.Hash{1}.String()}
	file := filetest.New(t, "signet-9.jsonl", append(madeUp.Append(nil), '\n'))
	excuse := recordstest.Chain{Replica: "signet-8"}
	excuse.Add(m.restoredAt, audit.Record{Event: audit.EventStart})
	excuse.Add(m.restoredAt, audit.Record{Event: audit.EventRevoked, SID: m.restored.SID, ClientID: "demo"})
	excuse.Add(time.Now(), audit.Record{Event: audit.EventUndelivered, JTI: m.restored.JTI, SID: m.restored.SID})
	got, _ := a.reconcileWithMargin(t, log, append([]string{file, filetest.New(t, "signet-8.jsonl", excuse.Text())}, records...))
	isTheft := func(f finding) bool { return f.Kind == "undeclared_signature" && f.Who.Role == ownRole }
	isRestored := func(f finding) bool { return f.Kind == "ended_session" }
	if !slices.ContainsFunc(got.Findings, isTheft) || !slices.ContainsFunc(got.Findings, isRestored) {
		t.Errorf("made-up records hide a theft or a restored session: %+v", got.Findings)
	}
}

// wantRewrittenRecords changes a record, and writes all later ones of its chain anew, so that the chain is whole. The hashes
// that canaries have put into Vault's log must show it.
func (a *auditor) wantRewrittenRecords(t *testing.T, log string) {
	t.Helper()
	records := a.copyRecords(t)
	rows := strings.SplitAfter(string(filetest.Read(t, records[0])), "\n")
	hashOf := func(row string) string {
		return audit.Hash(sha256.Sum256([]byte(strings.TrimSuffix(row, "\n")))).String()
	}
	was, is := "", "" // the hash of the record before
	for i, row := range rows {
		isFirstToken := was == "" && strings.Contains(row, `"event":"token"`)
		if was == "" && !isFirstToken {
			continue
		}
		rows[i] = strings.Replace(row, was, is, 1)
		if isFirstToken {
			rows[i] = strings.Replace(row, `"client_id":"demo"`, `"client_id":"evil"`, 1)
		}
		was, is = hashOf(row), hashOf(rows[i])
	}
	filetest.Write(t, records[0], strings.Join(rows, ""))
	got, _ := a.reconcileWithMargin(t, log, records)
	found := map[string]bool{}
	for _, f := range got.Findings {
		found[f.Kind] = true
		if f.Kind == "broken_anchor" && (f.Time.IsZero() || f.Who.Role == "" || f.Who.RemoteAddress == "") {
			t.Errorf("the finding lacks the time, the login or the address: %+v", f)
		}
	}
	if !found["broken_anchor"] || found["broken_chain"] {
		t.Errorf("records that were written anew: %v", found)
	}
}

// wantRestoredAgain uses the restored session on the next day, and judges only that day.
func (a *auditor) wantRestoredAgain(t *testing.T, m *misuser) {
	t.Helper()
	midnight := time.Now()
	m.stack.Signet(0).Refresh(t, m.stack.Demo, m.refresh).Want(t, http.StatusOK)
	log := a.copyLog(t)
	got, _ := a.reconcileWithMargin(t, log, a.copyRecords(t), "--since", midnight.Format(time.RFC3339Nano))
	if len(got.Findings) != 1 || got.Findings[0].Kind != "ended_session" || got.Findings[0].Time.Before(midnight) {
		t.Errorf("the restored session, used again: %+v", got.Findings)
	}
}
