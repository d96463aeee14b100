package auditing_test

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"signet/admin/auditor/logscan"
	"signet/admin/auditor/vaultlog"
	"signet/integration"
	"signet/testutil/realtest"
)

// ring is the name of the key with which the replicas sign tokens.
const ring = "signet-es256"

// times are short, so that the replicas sign with a new key version soon after a rotation.
var times = integration.KeyTimes{
	PublishDelay: 5 * time.Second, MaxTTL: 5 * time.Minute, RotationPeriod: 24 * time.Hour, RetireMargin: 6 * time.Second, TTL: time.Minute,
	RefreshInterval: 200 * time.Millisecond, JWKSMaxAge: time.Second, StaleIfError: time.Second, ClockSkew: time.Second,
}

// logForms has the two forms of Vault's log, each with the flags of `signet vault init` that cause
// it. Vault hashes the inputs of signatures in its log, unless Signet's transit mount is a
// dedicated one.
var logForms = map[string][]string{hashedLog: nil, "clear": {"--dedicated-mount"}}

const hashedLog = "hashed"

// TestLongEveryTokenIsTraced issues tokens of all kinds, and rotates the key twice meanwhile. Each
// token must be in Vault's log exactly once, signed by the key version that its header names. The
// records must agree with the log, and `signet audit trace` must find each token of a sample.
func TestLongEveryTokenIsTraced(t *testing.T) {
	integration.OnlyOn(t, integration.Process, integration.Docker) // an external Vault's audit log cannot be read
	wantedTokens := 900
	if realtest.Soak() {
		wantedTokens = 10_000
	}
	for form, initFlags := range logForms {
		t.Run(form, func(t *testing.T) {
			stack := integration.New(t, &integration.Options{Replicas: 2, Audit: true, InitFlags: initFlags, Times: &times, LogLevel: "warn"})
			l := &load{stack: stack}
			for _, version := range []int{1, 2, 3} {
				if version > 1 {
					stack.Vault.Rotate(t, ring)
				}
				// The load runs until this version has signed its third of the tokens.
				isEnough := func(tokens int) bool {
					if t.Failed() {
						return true
					}
					return tokens >= wantedTokens*version/3 && l.versionSigns(t, version)
				}
				const callers = 32
				l.runUntil(t, callers, isEnough)
			}
			a := newAuditor(t, stack)
			a.wantClean(t, "after the load")
			tokens := l.all()
			t.Logf("%d tokens, %d requests failed", len(tokens), l.failures())
			wantEachSignedOnce(t, stack, tokens)
			wantTraced(t, a, tokens)
		})
	}
}

// versionSigns reports whether the last token was signed by the given key version, or by a later
// one.
func (l *load) versionSigns(t *testing.T, version int) bool {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.tokens) == 0 {
		return false
	}
	kid := kidOf(t, l.tokens[len(l.tokens)-1].token)
	if l.versions[kid] == 0 { // a new kid: read its version from the records
		l.versions = keyVersions(t, l.stack)
	}
	return l.versions[kid] >= version
}

// kidOf returns the kid in a token's header.
func kidOf(t *testing.T, token string) string {
	t.Helper()
	var header struct {
		KID string `json:"kid"`
	}
	decodePart(t, token, 0, &header)
	return header.KID
}

// tokenClaims has the claims of a token that the tests need.
type tokenClaims struct {
	JTI string `json:"jti"`
	SID string `json:"sid"`
}

// claimsOf returns the claims of a token.
func claimsOf(t *testing.T, token string) (c tokenClaims) {
	t.Helper()
	decodePart(t, token, 1, &c)
	return c
}

// decodePart decodes a part of a token. Part 0 is the header, and part 1 has the claims.
func decodePart(t *testing.T, token string, part int, into any) {
	t.Helper()
	raw, err := base64.RawURLEncoding.DecodeString(strings.Split(token, ".")[part])
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(raw, into); err != nil {
		t.Fatal(err)
	}
}

// inputOf returns the input that Signet sends to Vault to have a token signed: the digest of the
// token's header and claims.
func inputOf(token string) string {
	signed := token[:strings.LastIndexByte(token, '.')]
	digest := sha256.Sum256([]byte(signed))
	return base64.StdEncoding.EncodeToString(digest[:])
}

// keyVersions returns the key version of each kid, according to the issuance records.
func keyVersions(t *testing.T, stack *integration.Stack) map[string]int {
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

// wantEachSignedOnce searches Vault's log for the inputs of the tokens. It fails the test if the
// log does not have each token exactly once, or if another key version signed than the token's
// header names.
func wantEachSignedOnce(t *testing.T, stack *integration.Stack, tokens []issuedToken) {
	t.Helper()
	byInput := map[string]int{} // indexes of tokens, by the input or its hash, as it stands in the log
	isHashed := logIsHashed(t, stack)
	for i := range tokens {
		input := inputOf(tokens[i].token)
		if isHashed {
			input, _ = stack.Vault.Must(t, http.MethodPost, "sys/audit-hash/file", map[string]any{"input": input})["hash"].(string)
		}
		byInput[input] = i
	}

	versions := keyVersions(t, stack)
	signatures := make([]int, len(tokens)) // the number of signatures of each token
	others := 0                            // the number of signatures that are not of these tokens
	scanLog(t, stack, func(e *vaultlog.Entry) {
		if e.Verb != "sign" {
			return
		}
		for _, item := range e.Items {
			if !item.Signed {
				continue
			}
			i, isToken := byInput[string(item.Input)]
			if !isToken {
				others++
				continue
			}
			signatures[i]++
			if want := versions[kidOf(t, tokens[i].token)]; e.Key != ring || item.KeyVersion != want {
				t.Errorf("token %d: signed by %s version %d, its kid is version %d", i, e.Key, item.KeyVersion, want)
			}
		}
	})

	notOnce := 0
	for _, n := range signatures {
		if n != 1 {
			notOnce++
		}
	}
	if notOnce > 0 {
		t.Errorf("%d of %d tokens are not in Vault's log exactly once", notOnce, len(tokens))
	}
	t.Logf("%d tokens in Vault's log exactly once each, %d other signatures (canaries, checks)", len(tokens)-notOnce, others)
}

// scanLog calls visit for each request in Vault's log.
func scanLog(t *testing.T, stack *integration.Stack, visit func(*vaultlog.Entry)) {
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

// logIsHashed reports whether any input of a signature in Vault's log is hashed.
func logIsHashed(t *testing.T, stack *integration.Stack) (isHashed bool) {
	t.Helper()
	scanLog(t, stack, func(e *vaultlog.Entry) {
		if e.Verb == "sign" && len(e.Items) > 0 && vaultlog.Hashed(e.Items[0].Input) {
			isHashed = true
		}
	})
	return isHashed
}

// wantTraced runs `signet audit trace` for a sample of the tokens: one of a session that was
// refreshed three times, and ten random tokens.
func wantTraced(t *testing.T, a *auditor, tokens []issuedToken) {
	t.Helper()
	tr := &tracer{
		auditor:  a,
		logs:     append([]string{"--vault-log", a.copyLog(t)}, flags("--records", a.copyRecords(t))...),
		versions: keyVersions(t, a.stack),
	}
	const refreshes = 3
	refreshed := tr.wantTraced(t, "the token refreshed three times", refreshedThreeTimes(t, tokens))
	if steps := len(refreshed.Lineage); steps != 1+refreshes {
		t.Errorf("the lineage of a token refreshed three times has %d steps, want %d", steps, 1+refreshes)
	}
	for i := range 10 {
		tr.wantTraced(t, fmt.Sprint("random token ", i), tokens[rand.IntN(len(tokens))])
	}
}

// tracer runs `signet audit trace` with copies of both logs.
type tracer struct {
	auditor  *auditor
	logs     []string       // the flags that name the copies
	versions map[string]int // key versions, by kid
}

// wantTraced fails the test unless the command finds the signature and the record of a token,
// whether it gets the token itself or only its jti. It returns what the command says about the
// token. name is the name of the token in messages.
func (tr *tracer) wantTraced(t *testing.T, name string, one issuedToken) traceOutput {
	t.Helper()
	jti := claimsOf(t, one.token).JTI
	var byToken, byJTI traceOutput
	exitCode := tr.auditor.run(t, one.token, &byToken, append([]string{"trace", "-"}, tr.logs...)...)
	exitCodeByJTI := tr.auditor.run(t, "", &byJTI, append([]string{"trace", jti}, tr.logs...)...)
	if exitCode != 0 || len(byToken.Signatures) != 1 || len(byToken.Records) != 1 {
		t.Fatalf("%s: exit code %d, want one signature and one record: %+v", name, exitCode, byToken)
	}
	if exitCodeByJTI != 0 || len(byJTI.Signatures) != 1 {
		t.Fatalf("%s, by its jti: exit code %d, want one signature: %+v", name, exitCodeByJTI, byJTI)
	}

	signature := byToken.Signatures[0]
	if signature.RequestID != byJTI.Signatures[0].RequestID {
		t.Errorf("%s: another signature is found by the jti: %+v, want %+v", name, byJTI, byToken)
	}
	if want := tr.versions[kidOf(t, one.token)]; signature.Key != ring || signature.Version != want {
		t.Errorf("%s: signed by %s version %d, want %s version %d", name, signature.Key, signature.Version, ring, want)
	}
	if signature.RequestID == "" || signature.EntityID == "" || signature.Accessor == "" || signature.RemoteAddress == "" {
		t.Errorf("%s: the signature does not name the request and who made it: %+v", name, signature)
	}

	declared := byToken.Records[0]
	wantRecord := tracedRecord{
		JTI: jti, ClientID: "demo", Grant: one.grant, Outcome: "issued", RequestID: signature.RequestID,
		Generation: declared.Generation, // wantLineage checks the generations
	}
	if declared != wantRecord {
		t.Errorf("%s: the record is %+v, want %+v", name, declared, wantRecord)
	}
	wantLineage(t, name, byToken.Lineage)
	return byToken
}

// wantLineage fails the test unless the lineage of a token begins with the first token of its
// session, and goes on with refreshed ones, each with one signature. The generation is 0 at the
// login, and rises by 1 with each refresh. name is the name of the token in messages.
func wantLineage(t *testing.T, name string, lineage []lineageStep) {
	t.Helper()
	for generation, step := range lineage {
		wantGrant := "issue"
		if generation > 0 {
			wantGrant = "refresh_token"
		}
		if len(step.Signatures) != 1 || step.Grant != wantGrant || step.Generation != generation {
			t.Errorf("%s: step %d of the lineage is %+v, want one signature and the grant %s", name, generation, step, wantGrant)
		}
	}
}

// refreshedThreeTimes returns a token of a session that was refreshed three times.
func refreshedThreeTimes(t *testing.T, tokens []issuedToken) issuedToken {
	t.Helper()
	inSession := map[int]int{} // the number of tokens, by session
	for i := range tokens {
		inSession[tokens[i].session]++
	}
	for i := range tokens {
		if tokens[i].grant == "refresh_token" && inSession[tokens[i].session] == 1+3 {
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
	Lineage    []lineageStep     `json:"lineage"` // the tokens of the session, the first one first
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
