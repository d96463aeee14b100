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
	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/realtest"
)

// margin is the --margin value used in this file: the longest acceptable delay between an
// intent record and its signature. It is short because the test has to wait for it to
// elapse.
const margin = time.Second

// TestCompromisedHost first checks that logouts, a Vault stall and a replica restart
// produce no findings. It then simulates an attacker who has root on a replica's host and
// misuses the replica's credentials (see attackerRole, signStaleIntent and
// restoreSession). Each misuse must be reported with its principal and time, regardless of
// the order of the records.
func TestCompromisedHost(t *testing.T) {
	realtest.NeedLinux(t, "/proc")
	t.Parallel()
	harness.OnlyOn(t, harness.Process) // the test suspends Vault's process
	for form, initFlags := range logForms {
		t.Run(form, func(t *testing.T) {
			t.Parallel()
			stack := harness.New(t, &harness.Options{Replicas: 2, Audit: true, InitFlags: initFlags, Times: &steadyKeyTimes, LogLevel: "error", RetryOn503: true})
			a := newAuditor(t, stack)
			runDisruptedLoad(t, stack)
			log := a.copyLog(t) // copy the log first, so that the records cover every signature in it
			got, exitCode := a.reconcileWithMargin(t, log, a.copyRecords(t))
			if exitCode != exitClean || len(got.Findings) > 0 {
				t.Fatalf("false positive: exit code %d, %+v", exitCode, got.Findings)
			}

			i := newInsider(stack, replicaAddress)
			i.sign(t, i.logInAs(t, "approle", attackerRole, "signet-issuer").ClientToken, "attacker's role")
			session := i.restoreSession(t)
			i.signStaleIntent(t) // last, so that no replica logs in during the same second (see logInLater)

			log = a.copyLog(t)
			records := a.copyRecords(t)
			a.wantHostMisuse(t, "records as written", log, records)
			for _, path := range records {
				reverseLines(t, path)
			}
			a.wantHostMisuse(t, "newest record first", log, records)
			a.wantDetectedDespiteForgedRecords(t, log, records, session)
			a.wantRewriteDetected(t, log)
			a.wantRestoredSessionReuseDetected(t, session)
		})
	}
}

// reconcileWithMargin is like reconcile, but passes this file's short margin as --margin.
func (a *auditor) reconcileWithMargin(t *testing.T, log string, records []string, moreFlags ...string) (out reconcileOutput, exitCode int) {
	t.Helper()
	args := slices.Concat([]string{"reconcile", "--margin", margin.String(), "--vault-log", log}, repeatFlag("--records", records), moreFlags)
	exitCode = a.run(t, noInput, &out, args...)
	return out, exitCode
}

func reverseLines(t *testing.T, path string) {
	t.Helper()
	lines := strings.SplitAfter(string(testutil.ReadFile(t, path)), "\n")
	slices.Reverse(lines)
	testutil.WriteFile(t, path, strings.Join(lines, ""))
}

// runDisruptedLoad issues tokens during logouts, a Vault stall and a replica restart.
func runDisruptedLoad(t *testing.T, stack *harness.Stack) {
	t.Helper()
	const callers = 8
	l := &loadGenerator{stack: stack}

	// Users log out.
	var logouts sync.WaitGroup
	logouts.Go(func() {
		for i := range 20 {
			logOutWhileRefreshing(t, stack, fmt.Sprint("user:out-", i))
		}
	})
	l.runUntil(t, callers, func(tokens int) bool { return tokens >= 60 })
	logouts.Wait()

	// Stall Vault for long enough that some tokens are signed after the margin has elapsed.
	vault := findChildProcess(t, stack.Vault.Addr)
	if err := vault.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = vault.Signal(syscall.SIGCONT) }) // a stopped process cannot exit
	stopLoad := l.start(t)
	waitDuration(t, 3*margin)
	// Let the requests in flight time out before Vault resumes, so that their responses are lost.
	harness.Eventually(t, time.Minute, "a request fails", func() bool {
		resp, err := withoutRetries(stack.Signet(0)).TryPost("/oauth2/token", stack.Demo, url.Values{"grant_type": {"client_credentials"}})
		return err == nil && resp.Status == http.StatusServiceUnavailable
	})
	if err := vault.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	stopLoad()

	stack.Restart(t, stack.Signet(0))
	want := l.count() + 60
	l.runUntil(t, callers, func(tokens int) bool { return tokens >= want })
}

// withoutRetries returns a client of the replica that does not retry after a 503.
func withoutRetries(replica *harness.Signet) *harness.Signet {
	return &harness.Signet{URL: replica.URL}
}

// logOutWhileRefreshing creates a session, then races a refresh on one replica against a
// revocation on the other.
func logOutWhileRefreshing(t *testing.T, stack *harness.Stack, subject string) {
	t.Helper()
	resp, err := stack.Signet(0).TryPostJSON("/v1/tokens", stack.Demo, map[string]any{"subject": subject, "refresh": true})
	refresh, ok := resp.JSON["refresh_token"].(string)
	if err != nil || !ok {
		t.Errorf("creating a session: %v, %v", err, resp.JSON)
		return
	}
	var wg sync.WaitGroup
	wg.Go(func() { // either request may win
		_, _ = stack.Signet(0).TryPost("/oauth2/token", stack.Demo, url.Values{"grant_type": {"refresh_token"}, "refresh_token": {refresh}})
	})
	wg.Go(func() {
		_, _ = stack.Signet(1).TryPost("/oauth2/revoke", stack.Demo, url.Values{"token": {refresh}})
	})
	wg.Wait()
}

// findChildProcess returns the test's child process whose command line contains addr's port.
func findChildProcess(t *testing.T, addr string) *os.Process {
	t.Helper()
	port := addr[strings.LastIndexByte(addr, ':'):]
	commandLines, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}

	for _, path := range commandLines {
		commandLine, err := os.ReadFile(path)
		if err != nil || !strings.Contains(string(commandLine), port) {
			continue // the process has exited or does not use this port
		}
		dir := filepath.Dir(path)
		status, err := os.ReadFile(filepath.Join(dir, "status"))
		if err != nil || !strings.Contains(string(status), fmt.Sprintf("PPid:\t%d\n", os.Getpid())) {
			continue // not our child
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

	t.Fatalf("no child process is serving %s", addr)
	return nil
}

// attackerRole is a Vault role that the attacker creates and signs with.
const attackerRole = "nightly-issuer"

// signStaleIntent makes a replica write an intent record while Vault is unreachable. It
// then waits for the margin to elapse and signs the recorded input with the replica's
// credentials.
func (i *insider) signStaleIntent(t *testing.T) {
	t.Helper()
	i.stack.VaultLink.Cut()
	resp, err := withoutRetries(i.stack.Signet(0)).TryPost("/oauth2/token", i.stack.Demo, url.Values{"grant_type": {"client_credentials"}})
	if err == nil && resp.Status == http.StatusOK {
		t.Fatal("a token was issued while Vault was unreachable")
	}
	i.stack.VaultLink.Restore()
	tokens := readTokenRecords(t, i.stack.Records(0))
	intent := tokens[len(tokens)-1]

	waitBeyondMargin(t)
	i.do(t, i.logIn(t), http.MethodPost, "transit/sign/"+signingRing, signRequest(1, signItem{Input: intent.Input, Reference: intent.JTI}))
}

// A restoredSession describes the first refresh of a session after it was restored.
type restoredSession struct {
	at           time.Time
	claims       tokenClaims
	refreshToken string
}

// restoreSession revokes a session, undoes that in the revocation log and in Redis, and then
// refreshes the session.
func (i *insider) restoreSession(t *testing.T) *restoredSession {
	t.Helper()
	replica := i.stack.Signet(0)
	demo := i.stack.Demo
	redisClient := i.stack.Redis.Client
	access, refresh := replica.StartSession(t, demo, "user:mallory")
	sid := claimsOf(t, access).SID
	key := "signet:s:" + sid
	session := redisClient.Get(t.Context(), key).Val()
	replica.Post(t, "/oauth2/revoke", demo, url.Values{"token": {refresh}}).Want(t, http.StatusOK)
	i.removeFromLog(t, sid)
	for n := range 2 { // so that they forget the revocation, and cannot repeat it
		i.stack.Restart(t, i.stack.Signet(n))
	}
	waitBeyondMargin(t)
	if err := redisClient.Set(t.Context(), key, session, redis.KeepTTL).Err(); err != nil {
		t.Fatal(err)
	}
	at := time.Now()
	resp := replica.Refresh(t, demo, refresh).Want(t, http.StatusOK)
	return &restoredSession{at: at, claims: claimsOf(t, resp.String(t, "access_token")), refreshToken: resp.String(t, "refresh_token")}
}

// removeFromLog makes a session's entry in the log's head name another session, with a write in
// Signet's own form.
func (i *insider) removeFromLog(t *testing.T, sid string) {
	t.Helper()
	const path = "signet-revocations/data/log/head"
	token := i.stack.Vault.RootToken
	head := i.do(t, token, http.MethodGet, path, nil).Data
	data, _ := head["data"].(map[string]any)
	metadata, _ := head["metadata"].(map[string]any)
	i.do(t, token, http.MethodPost, path, map[string]any{
		"options": map[string]any{"cas": metadata["version"]},
		"data":    map[string]any{"segment": strings.ReplaceAll(fmt.Sprint(data["segment"]), sid, "other")},
	})
}

func waitBeyondMargin(t *testing.T) {
	t.Helper()
	waitDuration(t, margin+margin/4)
}

// wantHostMisuse asserts that reconciling yields exactly the expected findings, each
// attributed to the right role. The label identifies the case in failure messages.
func (a *auditor) wantHostMisuse(t *testing.T, label, log string, records []string) {
	t.Helper()
	got, exitCode := a.reconcileWithMargin(t, log, records)
	if exitCode != exitFindings {
		t.Errorf("%s: exit code %d, want %d", label, exitCode, exitFindings)
	}

	type kindAndRole struct{ kind, role string }
	want := map[kindAndRole]bool{
		{"other_login", attackerRole}:             true,
		{"undeclared_signature", attackerRole}:    true,
		{"undeclared_signature", "signet-issuer"}: true, // signStaleIntent
		{"ended_session", ""}:                     true, // restoreSession; no role, because only the records show this misuse
	}

	for _, f := range got.Findings {
		key := kindAndRole{f.Kind, f.Principal.Role}
		if !want[key] {
			t.Errorf("%s: unexpected or duplicate finding: %+v", label, f)
			continue
		}

		delete(want, key)
		if key.role != "" && f.Principal.RemoteAddress == "" {
			t.Errorf("%s: finding has no address: %+v", label, f)
		}
		if f.Time.IsZero() {
			t.Errorf("%s: finding has no time: %+v", label, f)
		}
	}

	if len(want) > 0 {
		t.Errorf("%s: missing findings: %v", label, want)
	}
}

// wantDetectedDespiteForgedRecords checks that forged record chains from two nonexistent
// replicas do not hide the findings caused by attackerRole and restoreSession. The
// first chain starts at a high sequence number, so that its earlier records appear to be
// missing. The second claims that the restored session was revoked just before its token
// was signed, and that the token was never delivered.
func (a *auditor) wantDetectedDespiteForgedRecords(t *testing.T, log string, records []string, session *restoredSession) {
	t.Helper()
	forged := audit.Record{V: audit.Version, Seq: 3131, Time: time.Now(), Replica: "signet-9", Event: audit.EventKeys, Prev: audit.Hash{1}.String()}
	file := testutil.TempFile(t, "signet-9.jsonl", append(forged.Append(nil), '\n'))
	coverUp := recordstest.Chain{Replica: "signet-8"}
	coverUp.Add(session.at, audit.Record{Event: audit.EventStart})
	coverUp.Add(session.at, audit.Record{Event: audit.EventRevoked, SID: session.claims.SID, ClientID: "demo"})
	coverUp.Add(time.Now(), audit.Record{Event: audit.EventUndelivered, JTI: session.claims.JTI, SID: session.claims.SID})
	got, _ := a.reconcileWithMargin(t, log, append([]string{file, testutil.TempFile(t, "signet-8.jsonl", coverUp.Text())}, records...))
	isAttackerSignature := func(f finding) bool { return f.Kind == "undeclared_signature" && f.Principal.Role == attackerRole }
	isRestoredSession := func(f finding) bool { return f.Kind == "ended_session" }
	if !slices.ContainsFunc(got.Findings, isAttackerSignature) || !slices.ContainsFunc(got.Findings, isRestoredSession) {
		t.Errorf("forged records hid the attacker's signature or the restored session: %+v", got.Findings)
	}
}

// wantRewriteDetected edits a record and recomputes the rest of its hash chain. The rewrite
// must still be detected, because canaries have left the original chain hashes (anchors) in
// Vault's audit log.
func (a *auditor) wantRewriteDetected(t *testing.T, log string) {
	t.Helper()
	records := a.copyRecords(t)
	lines := strings.SplitAfter(string(testutil.ReadFile(t, records[0])), "\n")
	hashOf := func(line string) string {
		return audit.Hash(sha256.Sum256([]byte(strings.TrimSuffix(line, "\n")))).String()
	}
	oldHash, newHash := "", "" // the previous record's hash, before and after rewriting

	for i, line := range lines {
		firstToken := oldHash == "" && strings.Contains(line, `"event":"token"`)
		if oldHash == "" && !firstToken {
			continue
		}
		lines[i] = strings.Replace(line, oldHash, newHash, 1)
		if firstToken {
			lines[i] = strings.Replace(line, `"client_id":"demo"`, `"client_id":"evil"`, 1)
		}
		oldHash, newHash = hashOf(line), hashOf(lines[i])
	}

	testutil.WriteFile(t, records[0], strings.Join(lines, ""))
	got, _ := a.reconcileWithMargin(t, log, records)

	found := map[string]bool{}
	for _, f := range got.Findings {
		found[f.Kind] = true
		if f.Kind == "broken_anchor" && (f.Time.IsZero() || f.Principal.Role == "" || f.Principal.RemoteAddress == "") {
			t.Errorf("finding lacks the time, principal or address: %+v", f)
		}
	}

	if !found["broken_anchor"] || found["broken_chain"] {
		t.Errorf("rewritten chain: got findings %v, want broken_anchor but not broken_chain", found)
	}
}

// wantRestoredSessionReuseDetected refreshes the restored session again on a simulated next
// day. Reconciling that day alone must report the reuse.
func (a *auditor) wantRestoredSessionReuseDetected(t *testing.T, session *restoredSession) {
	t.Helper()
	midnight := time.Now()
	a.stack.Signet(0).Refresh(t, a.stack.Demo, session.refreshToken).Want(t, http.StatusOK)
	log := a.copyLog(t)
	got, _ := a.reconcileWithMargin(t, log, a.copyRecords(t), "--since", midnight.Format(time.RFC3339Nano))
	if len(got.Findings) != 1 {
		t.Fatalf("reusing the restored session: got %+v, want one finding", got.Findings)
	}
	expect.Equal(t, "kind of the restored session's finding", got.Findings[0].Kind, "ended_session")
	if at := got.Findings[0].Time; at.Before(midnight) {
		t.Errorf("the finding is dated %s, want %s or later", at, midnight)
	}
}
