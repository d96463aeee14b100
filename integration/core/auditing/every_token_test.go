package auditing_test

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"signet/auditor/logscan"
	"signet/auditor/vaultlog"
	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/realtest"
)

// signingRing is the name of the key ring that the replicas sign with.
const signingRing = "signet-es256"

// shortKeyTimes uses short intervals so that a new key version starts signing soon after a
// rotation.
var shortKeyTimes = harness.KeyTimes{
	PublishDelay: 5 * time.Second, MaxTTL: 5 * time.Minute, RotationPeriod: 24 * time.Hour, RetireMargin: 6 * time.Second, TTL: time.Minute,
	RefreshInterval: 200 * time.Millisecond, JWKSMaxAge: time.Second, StaleIfError: time.Second, ClockSkew: time.Second,
}

// steadyKeyTimes is for tests that do not wait for a new key version. Replicas read their
// keys less often, which saves Vault's time and keeps its audit log short.
var steadyKeyTimes = harness.KeyTimes{
	PublishDelay: time.Minute, MaxTTL: 5 * time.Minute, RotationPeriod: 24 * time.Hour, RetireMargin: time.Minute, TTL: time.Minute,
	RefreshInterval: time.Second, JWKSMaxAge: time.Second, StaleIfError: time.Second, ClockSkew: time.Second,
}

// logForms maps the two forms of Vault's audit log to the `signet vault init` flags that
// produce them. Signing inputs are hashed unless Signet has a dedicated transit mount.
var logForms = map[string][]string{hashedLog: nil, "unhashed": {"--dedicated-mount"}}

const hashedLog = "hashed"

// TestLongEveryTokenIsTraced issues tokens of every kind across two key rotations. Each
// token must appear in Vault's audit log exactly once, signed by the key version that
// matches its kid. The logs must reconcile, and `signet audit trace` must find a sample of
// the tokens.
func TestLongEveryTokenIsTraced(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	harness.OnlyOn(t, harness.Process, harness.Docker) // needs Vault's audit log
	total := 900
	if realtest.Soak() {
		total = 10_000
	}

	for form, initFlags := range logForms {
		t.Run(form, func(t *testing.T) {
			stack := harness.New(t, &harness.Options{Replicas: 2, Audit: true, InitFlags: initFlags, Times: &shortKeyTimes, LogLevel: "warn"})
			l := &loadGenerator{stack: stack}

			for _, version := range []int{1, 2, 3} {
				if version > 1 {
					stack.Vault.Rotate(t, signingRing)
				}

				shouldStop := func(tokens int) bool {
					if t.Failed() {
						return true
					}
					return tokens >= total*version/3 && l.versionIsSigning(t, version)
				}

				const callers = 32
				l.runUntil(t, callers, shouldStop)
			}

			a := newAuditor(t, stack)
			a.wantClean(t, "after the load")
			tokens := l.all()
			t.Logf("%d tokens issued, %d requests failed", len(tokens), l.failures())

			wantEachSignedOnce(t, stack, tokens)
			wantTraced(t, a, tokens)
		})
	}
}

// versionIsSigning reports whether the most recent token was signed by the given key
// version or a later one.
func (l *loadGenerator) versionIsSigning(t *testing.T, version int) bool {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.tokens) == 0 {
		return false
	}
	kid := harness.KID(t, l.tokens[len(l.tokens)-1].token)
	if l.versions[kid] == 0 { // unknown kid
		l.versions = keyVersions(t, l.stack)
	}
	return l.versions[kid] >= version
}

// tokenClaims holds the claims that the tests use.
type tokenClaims struct {
	JTI string `json:"jti"`
	SID string `json:"sid"`
}

func claimsOf(t *testing.T, token string) tokenClaims {
	t.Helper()
	return testutil.TokenJSON[tokenClaims](t, token, 1)
}

// signingInput returns the input that Vault signs for a token: the digest of its header and
// claims.
func signingInput(token string) string {
	signed := token[:strings.LastIndexByte(token, '.')]
	digest := sha256.Sum256([]byte(signed))
	return base64.StdEncoding.EncodeToString(digest[:])
}

// keyVersions maps each kid in the issuance records to its key version.
func keyVersions(t *testing.T, stack *harness.Stack) map[string]int {
	t.Helper()
	versions := map[string]int{}
	for _, path := range stack.AllRecords() {
		for _, r := range readRecords(t, path) {
			if r.Event == "keys" && r.KID != "" { // the replica saw a new key version
				versions[r.KID] = r.KeyVersion
			}
		}
	}
	return versions
}

// wantEachSignedOnce asserts that each token appears in Vault's audit log exactly once,
// signed by the key version that matches its kid.
func wantEachSignedOnce(t *testing.T, stack *harness.Stack, tokens []issuedToken) {
	t.Helper()
	byInput := map[string]int{} // maps the logged (possibly hashed) input to a token index
	hashed := logIsHashed(t, stack)
	for i := range tokens {
		input := signingInput(tokens[i].token)
		if hashed {
			input, _ = stack.Vault.Must(t, http.MethodPost, "sys/audit-hash/file", map[string]any{"input": input})["hash"].(string)
		}
		byInput[input] = i
	}

	versions := keyVersions(t, stack)
	signatures := make([]int, len(tokens)) // number of signatures for each token
	otherSignatures := 0
	scanLog(t, stack, func(e *vaultlog.Entry) {
		if e.Verb != "sign" {
			return
		}
		for _, item := range e.Items {
			if !item.Signed {
				continue
			}
			i, ok := byInput[string(item.Input)]
			if !ok {
				otherSignatures++
				continue
			}
			signatures[i]++
			if want := versions[harness.KID(t, tokens[i].token)]; e.Key != signingRing || item.KeyVersion != want {
				t.Errorf("token %d: signed by %s version %d, want version %d", i, e.Key, item.KeyVersion, want)
			}
		}
	})

	mismatches := 0
	for _, n := range signatures {
		if n != 1 {
			mismatches++
		}
	}
	if mismatches > 0 {
		t.Errorf("%d of %d tokens do not appear exactly once in Vault's audit log", mismatches, len(tokens))
	}
	t.Logf("%d tokens logged exactly once, %d other signatures (canaries, checks)", len(tokens)-mismatches, otherSignatures)
}

// scanLog calls visit for each request in Vault's audit log.
func scanLog(t *testing.T, stack *harness.Stack, visit func(*vaultlog.Entry)) {
	t.Helper()
	log := logscan.Source{Paths: []string{stack.Vault.AuditLog(t)}}
	_, err := vaultlog.Scan(t.Context(), log, vaultlog.Filter{}, func(e *vaultlog.Entry) error {
		visit(e)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// logIsHashed reports whether Vault's audit log contains a hashed signing input.
func logIsHashed(t *testing.T, stack *harness.Stack) (hashed bool) {
	t.Helper()
	scanLog(t, stack, func(e *vaultlog.Entry) {
		if e.Verb == "sign" && len(e.Items) > 0 && vaultlog.Hashed(e.Items[0].Input) {
			hashed = true
		}
	})
	return hashed
}

// wantTraced traces ten random tokens, plus one token from a session that was refreshed
// three times.
func wantTraced(t *testing.T, a *auditor, tokens []issuedToken) {
	t.Helper()
	tr := &tracer{
		auditor:  a,
		logFlags: append([]string{"--vault-log", a.copyLog(t)}, repeatFlag("--records", a.copyRecords(t))...),
		versions: keyVersions(t, a.stack),
	}
	const refreshes = 3
	refreshed := tr.wantTraced(t, "refreshed token", findRefreshedToken(t, tokens))
	if steps := len(refreshed.Lineage); steps != 1+refreshes {
		t.Errorf("lineage after three refreshes: got %d steps, want %d", steps, 1+refreshes)
	}
	for i := range 10 {
		tr.wantTraced(t, fmt.Sprint("random token ", i), tokens[rand.IntN(len(tokens))])
	}
}

// tracer runs `signet audit trace` on snapshots of Vault's audit log and the issuance
// records.
type tracer struct {
	auditor  *auditor
	logFlags []string       // command-line flags that point to the snapshots
	versions map[string]int // key version by kid
}

// wantTraced asserts that tracing finds a token's signature and record, given either the
// token itself or its jti. It returns the trace output. Failure messages begin with name.
func (tr *tracer) wantTraced(t *testing.T, name string, tok issuedToken) traceOutput {
	t.Helper()
	jti := claimsOf(t, tok.token).JTI
	var byToken, byJTI traceOutput
	exitCodeByToken := tr.auditor.run(t, tok.token, &byToken, append([]string{"trace", "-"}, tr.logFlags...)...)
	exitCodeByJTI := tr.auditor.run(t, "", &byJTI, append([]string{"trace", jti}, tr.logFlags...)...)
	if exitCodeByToken != 0 {
		t.Fatalf("%s: got exit code %d, want 0: %+v", name, exitCodeByToken, byToken)
	}
	if len(byToken.Signatures) != 1 || len(byToken.Records) != 1 {
		t.Fatalf("%s: got %d signatures and %d records, want one of each", name, len(byToken.Signatures), len(byToken.Records))
	}
	if exitCodeByJTI != 0 || len(byJTI.Signatures) != 1 {
		t.Fatalf("%s, by jti: exit code %d, want one signature: %+v", name, exitCodeByJTI, byJTI)
	}

	signature := byToken.Signatures[0]
	if signature.RequestID != byJTI.Signatures[0].RequestID {
		t.Errorf("%s: tracing by jti found a different signature: got %+v, want %+v", name, byJTI, byToken)
	}
	if want := tr.versions[harness.KID(t, tok.token)]; signature.Key != signingRing || signature.Version != want {
		t.Errorf("%s: signed by %s version %d, want %s version %d", name, signature.Key, signature.Version, signingRing, want)
	}
	for field, value := range map[string]string{
		"request ID":     signature.RequestID,
		"entity ID":      signature.EntityID,
		"accessor":       signature.Accessor,
		"remote address": signature.RemoteAddress,
	} {
		if value == "" {
			t.Errorf("%s: the signature has no %s", name, field)
		}
	}

	intent := byToken.Records[0]
	wantRecord := tracedRecord{
		JTI: jti, ClientID: "demo", Grant: tok.grant, Outcome: "issued", RequestID: signature.RequestID,
		Generation: intent.Generation, // checked by wantLineage
	}
	if intent != wantRecord {
		t.Errorf("%s: got record %+v, want %+v", name, intent, wantRecord)
	}
	wantLineage(t, name, byToken.Lineage)
	return byToken
}

// wantLineage asserts that lineage consists of a login at generation 0 followed by
// consecutive refreshes, and that each step has one signature. Failure messages begin with
// name.
func wantLineage(t *testing.T, name string, lineage []lineageStep) {
	t.Helper()
	for generation, step := range lineage {
		wantGrant := "issue"
		if generation > 0 {
			wantGrant = "refresh_token"
		}
		where := fmt.Sprintf("%s, lineage step %d: ", name, generation)
		expect.Equal(t, where+"signatures", len(step.Signatures), 1)
		expect.Equal(t, where+"grant", step.Grant, wantGrant)
		expect.Equal(t, where+"generation", step.Generation, generation)
	}
}

// findRefreshedToken returns a token from a session that was refreshed three times.
func findRefreshedToken(t *testing.T, tokens []issuedToken) issuedToken {
	t.Helper()
	tokensPerSession := map[int]int{}
	for i := range tokens {
		tokensPerSession[tokens[i].session]++
	}
	for i := range tokens {
		if tokens[i].grant == "refresh_token" && tokensPerSession[tokens[i].session] == 1+3 {
			return tokens[i]
		}
	}
	t.Fatal("no session was refreshed three times")
	return issuedToken{}
}

// traceOutput is the output of `signet audit trace`.
type traceOutput struct {
	Signatures []tracedSignature `json:"signatures"`
	Records    []tracedRecord    `json:"records"`
	Lineage    []lineageStep     `json:"lineage"` // the session's tokens, oldest first
}

type lineageStep struct {
	tracedRecord

	Signatures []tracedSignature `json:"signatures"`
}

type tracedSignature struct {
	RequestID     string `json:"request_id"`
	Key           string `json:"key"`
	Version       int    `json:"key_version"`
	EntityID      string `json:"entity_id"`
	Accessor      string `json:"accessor"`
	RemoteAddress string `json:"remote_address"`
}

type tracedRecord struct {
	JTI        string `json:"jti"`
	ClientID   string `json:"client_id"`
	Grant      string `json:"grant"`
	Generation int    `json:"generation"`
	Outcome    string `json:"batch_outcome"`
	RequestID  string `json:"batch_request_id"`
}
