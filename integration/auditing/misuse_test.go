package auditing_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"text/tabwriter"
	"time"

	"signet/admin/auditor/logscan/logscantest"
	"signet/integration"
	"signet/testutil/filetest"
)

// These constants name each misuse of TestLongPlantedMisuse. There are three misusers: a thief, an
// operator and a forger.

// The thief has the credentials with which Signet's replicas log in to Vault.
const (
	signToken         = "a token signed"
	signUnderHonest   = "a token signed under an honest jti"
	signWithoutJTI    = "signed without a reference" // Signet sends the jti as the reference
	signWithoutBatch  = "signed without a batch"
	signInHonestBatch = "signed in a copy of an honest batch"
)

// The operator has more rights than operators need.
const (
	signByOtherPath  = "signed by another form of the path"
	lowerMinimum     = "a minimum lowered"
	makeExportable   = "a key made exportable"
	allowBackup      = "a key made ready for a backup"
	exportKey        = "a key exported"
	backUpKey        = "a key backed up"
	restoreAsOther   = "the backup restored under another name"
	signWithRestored = "signed by the restored key"
	replaceKey       = "a key replaced by another one's backup"
	writePolicy      = "a policy changed"
	widenRole        = "a role with more rights"
	enableThird      = "a third audit device, with log_raw"
)

// The forger can write the files of records.
const (
	removeRecords = "records removed"
	editRecord    = "a record edited"
	cutRecordsOff = "the end of the records cut off"
)

// wantedKinds has the kinds of findings that `signet audit reconcile` must report for each misuse
// of the thief and of the operator.
var wantedKinds = map[string][]string{
	signToken:        {"undeclared_signature"},
	signUnderHonest:  {"undeclared_signature"},
	signWithoutJTI:   {"undeclared_signature"},
	signWithoutBatch: {"undeclared_signature"},
	// The batch has three honest items, which Vault signs a second time, and one item of the
	// thief's. No record names the request.
	signInHonestBatch: {"undeclared_signature", "undeclared_signature", "undeclared_signature", "undeclared_signature"},

	signByOtherPath:  {"other_path"},
	lowerMinimum:     {"key_config"},
	makeExportable:   {"key_config"},
	allowBackup:      {"key_config"},
	exportKey:        {"export"},
	backUpKey:        {"backup"},
	restoreAsOther:   {"restore"},
	signWithRestored: {"undeclared_signature"},
	replaceKey:       {"restore"},
	writePolicy:      {"policy_changed"},
	widenRole:        {"role_changed"},
	enableThird:      {"audit_device_changed"},
}

// misusedToken is the token of a misuse, with what the commands must say about it.
type misusedToken struct {
	token   string
	verdict string // the verdict of `signet audit trace`
	listed  bool   // `signet audit tokens` lists the token
	forged  bool   // the verdict holds for the records that the forger has changed, and not for the honest ones
}

// misuser commits all misuses, and remembers them so that the test can check the findings.
type misuser struct {
	stack  *integration.Stack
	done   map[string]string       // the names of the misuses, by the id of the request, or by its path (see do)
	tokens map[string]misusedToken // by the name of the misuse

	// The session that was put back into Redis:
	restored   tokenClaims // of its token
	restoredAt time.Time
	refresh    string // its refresh token

	// What the forger did to the records:
	removedInputs map[string]bool // the inputs whose declarations were removed
	breaks        int             // the number of places at which a chain of records is broken
}

func newMisuser(stack *integration.Stack) *misuser {
	return &misuser{stack: stack, done: map[string]string{}, tokens: map[string]misusedToken{}, removedInputs: map[string]bool{}}
}

// TestLongPlantedMisuse runs two replicas under load. Each replica has a keeper, which rotates and retires
// key versions with its own login to Vault. A key is rotated meanwhile, and the replicas lose the
// connection to Vault three times. There must be no finding. Then a thief, an operator and a forger
// commit the misuses above. The commands must find all of them, and nothing else. The output
// of the test has a table of what each command says.
//
// The test gives the commands the logs of both audit devices. It also gives them the logs in other
// forms in which auditors may have them, see formsOf. In these forms, the first theft must be
// found. With a hashed log the other forms are left out, because a comparison then costs a call to
// Vault for each record.
func TestLongPlantedMisuse(t *testing.T) {
	integration.OnlyOn(t, integration.Process) // the second device writes into a directory of this test
	for form, initFlags := range logForms {
		t.Run(form, func(t *testing.T) {
			secondLog := filepath.Join(t.TempDir(), "second.log")
			stack := integration.New(t, &integration.Options{
				Replicas: 2, Audit: true, InitFlags: initFlags, Times: &times, LogLevel: "error", Keeper: true,
				BeforeServe: func(s *integration.Stack) { enableDevice(t, s.Vault, "second", secondLog) },
			})
			a := newAuditor(t, stack)
			copyLogs := func() []string { // of both devices
				copied := filepath.Join(t.TempDir(), "second.log")
				copyLines(t, secondLog, copied)
				return []string{a.copyLog(t), copied}
			}

			// Honest work.
			l := &load{stack: stack}
			endLoad := l.start(t)
			l.waitFor(t, 300)
			stack.Vault.Rotate(t, ring)
			for range 3 {
				stack.VaultLink.Cut()
				failures := l.failures()
				integration.Eventually(t, time.Minute, "requests fail", func() bool { return l.failures() > failures })
				stack.VaultLink.Restore()
				l.waitFor(t, l.count()+100)
			}
			if form != hashedLog { // the comparison of a hashed log takes long, see formsOf
				a.wantClean(t, "under load")
			}
			integration.Eventually(t, time.Minute, "the new version signs", func() bool { return l.versionSigns(t, 2) })
			l.waitFor(t, l.count()+100)
			logs := copyLogs() // before the records, so that the records declare all signatures in these copies
			for name, args := range formsOf(t, form, logs, a.copyRecords(t)) {
				var got comparison
				if exitCode := a.run(t, noInput, &got, append([]string{"reconcile"}, args...)...); exitCode != exitClean || len(got.Findings) > 0 {
					t.Errorf("a false alarm, %s: exit code %d, %+v", name, exitCode, got.first())
				}
			}

			// Misuse. The thief comes while the replicas work, and the others after that.
			m := newMisuser(stack)
			m.stealSignatures(t, l)
			l.waitFor(t, l.count()+100)
			endLoad()
			for i := range stack.Replicas() {
				stack.Signet(i).Stop(t)
			}
			m.misuseRights(t)

			// The forger changes only a copy of the records.
			honestRecords := a.copyRecords(t)
			forgedRecords := a.copyRecords(t)
			m.forgeRecords(t, forgedRecords, l.all())
			forms := formsOf(t, form, copyLogs(), forgedRecords)
			m.wantFound(t, a, forms, honestRecords)
		})
	}
}

// start has callers ask for tokens in the background, until the returned function is called.
func (l *load) start(t *testing.T) (stop func()) {
	const callers = 12
	var stopped atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		l.runUntil(t, callers, func(int) bool { return stopped.Load() })
	})
	return func() {
		stopped.Store(true)
		running.Wait()
	}
}

// waitFor waits until the callers have got so many tokens in all.
func (l *load) waitFor(t *testing.T, tokens int) {
	t.Helper()
	integration.Eventually(t, time.Minute, fmt.Sprint(tokens, " tokens"), func() bool { return l.count() >= tokens })
}

// bothDevices is the name of the form in which all misuses must be found.
const bothDevices = "both devices"

// formsOf returns the command-line arguments for several forms in which auditors may have the two
// logs, by the name of the form. If Vault's log is hashed, there is only the form bothDevices,
// because each comparison then takes long.
func formsOf(t *testing.T, logForm string, logs, records []string) map[string][]string {
	t.Helper()
	wholeRecords := flags("--records", records)
	both := slices.Concat(flags("--vault-log", logs), wholeRecords)
	if logForm == hashedLog {
		return map[string][]string{bothDevices: both}
	}

	dir := t.TempDir()
	var rotatedRecords []string
	for _, path := range records {
		rotatedRecords = append(rotatedRecords, rotate(t, dir, path)...)
	}
	tokens := readTokens(t, records[0])
	afterThird := tokens[len(tokens)/3].Time
	return map[string][]string{
		bothDevices:              both,
		"one device":             slices.Concat([]string{"--vault-log", logs[0]}, wholeRecords),
		"rotated files":          slices.Concat(flags("--vault-log", rotate(t, dir, logs[0])), flags("--records", rotatedRecords)),
		"the last part, --since": slices.Concat([]string{"--since", afterThird, "--vault-log", logs[0]}, wholeRecords),
	}
}

// rotate copies a file into two files that overlap, as after a rotation of the log, and returns
// their paths. The older file is packed by gzip.
func rotate(t *testing.T, dir, path string) []string {
	t.Helper()
	rows := bytes.SplitAfter(filetest.Read(t, path), []byte("\n"))
	older := filepath.Join(dir, filepath.Base(path)+".1.gz")
	newer := filepath.Join(dir, filepath.Base(path))
	filetest.Write(t, older, logscantest.Gzip(bytes.Join(rows[:len(rows)/2], nil)))
	filetest.Write(t, newer, bytes.Join(rows[len(rows)/3:], nil))
	return []string{older, newer}
}

// do makes a request to Vault, and remembers it as the misuse what. It returns the data of the
// answer. A nil body makes the request a read.
func (m *misuser) do(t *testing.T, token, what, path string, body map[string]any) map[string]any {
	t.Helper()
	method := http.MethodPost
	if body == nil {
		method = http.MethodGet
	}
	status, reply := m.stack.Vault.Do(t, token, method, path, body)
	id, _ := reply["request_id"].(string)
	if status == http.StatusNoContent {
		id = path // the answer has no body, and so no id
	}
	if status/100 != 2 || id == "" {
		t.Fatalf("%s: status %d, %v", what, status, reply)
	}
	m.done[id] = what
	data, _ := reply["data"].(map[string]any)
	return data
}

// signItem is an item of a request to transit/sign.
type signItem struct {
	Input     string `json:"input"`
	Reference string `json:"reference,omitempty"`
}

// signRequest returns the body of a request to transit/sign, with the parameters that Signet sends.
func signRequest(keyVersion int, items ...signItem) map[string]any {
	return map[string]any{
		"key_version": fmt.Sprint(keyVersion), "hash_algorithm": "sha2-256", "marshaling_algorithm": "jws", "prehashed": "true", "batch_input": items,
	}
}

// madeUpInput returns an input that no replica has declared. It is as long as a SHA-256 digest, and
// begins with a text, so that different texts give different inputs.
func madeUpInput(text string) string {
	padded := text + strings.Repeat(".", sha256.Size)
	return base64.StdEncoding.EncodeToString([]byte(padded[:sha256.Size]))
}

// loginAsIssuer logs in to Vault with the credentials that are stored on a replica's host. It
// returns the Vault token.
func loginAsIssuer(t *testing.T, stack *integration.Stack) (token string) {
	t.Helper()
	// Vault's log tells two logins by one secret id apart only by the second in which they were made. So this login
	// must not be in the second of a replica's.
	second := time.Now().Unix()
	integration.Eventually(t, 5*time.Second, "the next second begins", func() bool { return time.Now().Unix() > second })
	return stack.Vault.Login(t, readCredential(t, stack.CredentialsDir, "role_id"), readCredential(t, stack.CredentialsDir, "secret_id"))
}

func readCredential(t *testing.T, dir, name string) string {
	t.Helper()
	return strings.TrimSpace(string(filetest.Read(t, filepath.Join(dir, name))))
}

// stealSignatures commits the five misuses of the thief.
func (m *misuser) stealSignatures(t *testing.T, l *load) {
	t.Helper()
	const path = "transit/sign/" + ring
	const version = 2 // the replicas sign with this version since the rotation
	token := loginAsIssuer(t, m.stack)
	honest := l.all()[0].token
	honestJTI := claimsOf(t, honest).JTI

	withOwnJTI := replaceInClaims(t, honest, honestJTI, "made-up")
	m.tokens[signToken] = misusedToken{token: withOwnJTI, verdict: "undeclared"}
	m.do(t, token, signToken, path, signRequest(version, signItem{Input: inputOf(withOwnJTI), Reference: "made-up"}))

	withHonestJTI := replaceInClaims(t, honest, `"demo"`, `"root"`)
	m.tokens[signUnderHonest] = misusedToken{token: withHonestJTI, verdict: "undeclared"}
	m.do(t, token, signUnderHonest, path, signRequest(version, signItem{Input: inputOf(withHonestJTI), Reference: honestJTI}))

	m.do(t, token, signWithoutJTI, path, signRequest(version, signItem{Input: madeUpInput("three")}))

	withoutBatch := signRequest(version)
	delete(withoutBatch, "batch_input")
	withoutBatch["input"] = madeUpInput("four")
	m.do(t, token, signWithoutBatch, path, withoutBatch)

	items := append(m.honestBatch(t, version), signItem{Input: madeUpInput("five"), Reference: "made-up-too"})
	m.do(t, token, signInHonestBatch, path, signRequest(version, items...))
}

// replaceInClaims returns a forged copy of a token: old is replaced by text in the claims, and the
// signature stays.
func replaceInClaims(t *testing.T, token, old, text string) string {
	t.Helper()
	parts := strings.Split(token, ".")
	claims, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil || !bytes.Contains(claims, []byte(old)) {
		t.Fatalf("%v: no %s in %s", err, old, claims)
	}
	parts[1] = base64.RawURLEncoding.EncodeToString(bytes.ReplaceAll(claims, []byte(old), []byte(text)))
	return strings.Join(parts, ".")
}

// honestBatch returns three items that a replica has declared for one request, to be signed by a
// key version.
func (m *misuser) honestBatch(t *testing.T, version int) []signItem {
	t.Helper()
	for _, path := range m.stack.AllRecords() {
		batches := map[uint64][]signItem{}
		for _, r := range readTokens(t, path) {
			if r.Ring != ring || r.KeyVersion != version {
				continue
			}
			batches[r.Batch] = append(batches[r.Batch], signItem{Input: r.Input, Reference: r.JTI})
			if len(batches[r.Batch]) == 3 {
				return batches[r.Batch]
			}
		}
	}
	t.Fatal("no batch of three")
	return nil
}

// misuseRights commits the misuses of the operator, who has Vault's root token.
func (m *misuser) misuseRights(t *testing.T) {
	t.Helper()
	vault := m.stack.Vault
	root := vault.RootToken
	const config = "transit/keys/" + ring + "/config"
	m.do(t, root, signByOtherPath, "transit/sign/"+ring+"/sha2-256", map[string]any{"input": madeUpInput("six"), "prehashed": true})
	vault.Configure(t, ring, map[string]any{"min_encryption_version": 2, "min_decryption_version": 2}) // to raise a minimum is no misuse
	m.do(t, root, lowerMinimum, config, map[string]any{"min_decryption_version": 1})
	m.do(t, root, makeExportable, config, map[string]any{"exportable": true})
	m.do(t, root, allowBackup, config, map[string]any{"allow_plaintext_backup": true})
	m.do(t, root, exportKey, "transit/export/signing-key/"+ring, nil)
	backup := m.do(t, root, backUpKey, "transit/backup/"+ring, nil)["backup"]
	m.do(t, root, restoreAsOther, "transit/restore/innocent", map[string]any{"backup": backup})
	m.do(t, root, signWithRestored, "transit/sign/innocent", signRequest(2, signItem{Input: madeUpInput("seven")}))

	vault.Must(t, http.MethodPost, "transit/keys/elsewhere", map[string]any{"type": "ecdsa-p256", "exportable": true, "allow_plaintext_backup": true})
	otherBackup := vault.Must(t, http.MethodGet, "transit/backup/elsewhere", nil)["backup"]
	m.do(t, root, replaceKey, "transit/restore/"+ring, map[string]any{"backup": otherBackup, "force": true})

	m.do(t, root, writePolicy, "sys/policies/acl/signet-issuer", map[string]any{"policy": `path "*" { capabilities = ["read"] }`})
	m.do(t, root, widenRole, "auth/approle/role/signet-issuer", map[string]any{"token_policies": "root"})
	m.do(t, root, enableThird, "sys/audit/third", map[string]any{"type": "file", "options": map[string]any{"file_path": "/dev/null", "log_raw": "true"}})
}

// forgeRecords commits the misuses of the forger. It removes three records from the first replica's
// file and edits one, and cuts off the end of the second replica's file. issued are the tokens that
// callers got.
func (m *misuser) forgeRecords(t *testing.T, files []string, issued []issuedToken) {
	t.Helper()
	tokens := map[string]string{} // by jti
	for i := range issued {
		tokens[claimsOf(t, issued[i].token).JTI] = issued[i].token
	}

	first := readRecords(t, files[0])
	var ofTokens []int // indexes of the records whose token a caller got
	for i, r := range first {
		if r.Event == "token" && tokens[r.JTI] != "" {
			ofTokens = append(ofTokens, i)
		}
	}
	// All changed records are near the end of the file, so that they are also in the form "the last
	// part, --since". They are far from each other, so that each of them breaks the chain at
	// another place.
	last := len(ofTokens) - 1
	removed := []int{ofTokens[last-20], ofTokens[last-60], ofTokens[last-120]}
	edited := ofTokens[last-90]
	// Each of these changes breaks a chain once. The second replica's chain does not break, because it
	// loses only its end.
	m.breaks = len(removed) + 1
	m.tokens[removeRecords] = misusedToken{token: tokens[first[removed[0]].JTI], verdict: "undeclared", forged: true}
	m.tokens[editRecord] = misusedToken{token: tokens[first[edited].JTI], verdict: "not_as_declared", listed: true, forged: true}

	var forged strings.Builder
	for i, r := range first {
		switch {
		case slices.Contains(removed, i):
			m.removedInputs[r.Input] = true
		case i == edited:
			forged.WriteString(strings.Replace(r.line, `"client_id":"demo"`, `"client_id":"evil"`, 1))
		default:
			forged.WriteString(r.line)
		}
	}
	filetest.Write(t, files[0], forged.String())

	second := readRecords(t, files[1])
	kept := len(second) - 20 // the last 20 records are cut off
	forged.Reset()
	for _, r := range second[:kept] {
		forged.WriteString(r.line)
	}
	filetest.Write(t, files[1], forged.String())
	hasToken := false
	for _, r := range second[kept:] {
		if r.Event == "token" || r.Event == "canary" {
			m.removedInputs[r.Input] = true
		}
		if r.Event == "token" {
			hasToken = true
		}
	}
	if !hasToken {
		t.Fatal("no token was cut off")
	}
}

// wantFound runs each audit command, and fails the test if a command misses a misuse. It prints a
// table of what the commands say. honestRecords are the records without the changes of the forger.
func (m *misuser) wantFound(t *testing.T, a *auditor, forms map[string][]string, honestRecords []string) {
	t.Helper()
	logs := forms[bothDevices]
	var compared comparison
	if exitCode := a.run(t, noInput, &compared, append([]string{"reconcile"}, logs...)...); exitCode != exitFound {
		t.Errorf("reconcile: exit code %d, want %d", exitCode, exitFound)
	}
	found := m.wantAllFound(t, "reconcile", compared.Findings)

	reported := map[string][]string{}
	if len(forms) > 1 { // Vault's log is clear, see formsOf
		for form, args := range forms {
			if form != bothDevices {
				m.wantTheftFound(t, a, form, args)
			}
		}
		var report struct{ Comparison struct{ Listed []finding } }
		if exitCode := a.run(t, noInput, &report, append([]string{"report"}, logs...)...); exitCode != exitFound {
			t.Errorf("report: exit code %d, want %d", exitCode, exitFound)
		}
		reported = m.wantAllFound(t, "report", report.Comparison.Listed)
	}

	vaultLogs := logs[:4] // two times the flag --vault-log with its value
	forgedRecords := logs[4:]
	traced := map[string]string{}
	for what, one := range m.tokens {
		records := flags("--records", honestRecords)
		if one.forged {
			records = forgedRecords
		}
		var got struct{ Verdict string }
		exitCode := a.run(t, one.token, &got, slices.Concat([]string{"trace", "-"}, vaultLogs, records)...)
		if exitCode != exitFound || got.Verdict != one.verdict {
			t.Errorf("trace, %s: %s, exit code %d, want %s, exit code %d", what, got.Verdict, exitCode, one.verdict, exitFound)
		}
		traced[what] = got.Verdict
	}
	listed := m.wantListed(t, a, forgedRecords)

	var table strings.Builder
	out := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(out, "MISUSE\tRECONCILE\tREPORT\tTRACE\tTOKENS")
	for _, what := range slices.Sorted(maps.Keys(found)) {
		cells := []string{what, strings.Join(found[what], " "), strings.Join(reported[what], " "), traced[what], listed[what]}
		_, _ = fmt.Fprintln(out, strings.Join(cells, "\t"))
	}
	_ = out.Flush()
	t.Logf("what each command says:\n%s", &table)
}

// wantTheftFound compares the logs in one of the forms. It fails the test if the thief's first
// signature is not found.
func (m *misuser) wantTheftFound(t *testing.T, a *auditor, form string, args []string) {
	t.Helper()
	var got comparison
	a.run(t, noInput, &got, append([]string{"reconcile"}, args...)...)
	isTheft := func(f finding) bool { return m.done[f.RequestID] == signToken }
	if !slices.ContainsFunc(got.Findings, isTheft) {
		t.Errorf("%s: the theft was not found: %+v", form, got.first())
	}
}

// wantListed runs `signet audit tokens` on the forged records. It fails the test if the list has a
// misused token that it should not have, or lacks one that it should have. It returns a text for
// the table for each misuse.
func (m *misuser) wantListed(t *testing.T, a *auditor, records []string) map[string]string {
	t.Helper()
	var list struct{ Tokens []record }
	if exitCode := a.run(t, noInput, &list, append([]string{"tokens"}, records...)...); exitCode != exitFound {
		t.Errorf("tokens: exit code %d, want %d, for the chain is broken", exitCode, exitFound)
	}
	texts := map[string]string{}
	for what, one := range m.tokens {
		input, jti := inputOf(one.token), claimsOf(t, one.token).JTI
		hasHonestJTI := what == signUnderHonest // the honest token with that jti is listed, which is in order
		isListed := slices.ContainsFunc(list.Tokens, func(r record) bool {
			return r.Input == input || r.JTI == jti && !hasHonestJTI
		})
		if isListed != one.listed {
			t.Errorf("tokens, %s: listed is %t, want %t", what, isListed, one.listed)
		}
		texts[what] = "not listed"
		if isListed {
			texts[what] = "listed"
		}
	}
	return texts
}

// wantAllFound fails the test unless a command has exactly the findings that the misuses must
// cause. It returns the kinds of findings for each misuse.
func (m *misuser) wantAllFound(t *testing.T, command string, findings []finding) map[string][]string {
	t.Helper()
	undeclared := m.requestsWithoutRecords(t)
	breaks := 0
	found := map[string][]string{}
	for _, f := range findings {
		what := m.done[f.RequestID]
		if what == "" {
			what = m.done[f.Path]
		}
		isUndeclared := f.Kind == "undeclared_signature" || f.Kind == "extra_item"
		switch {
		case what != "":
			found[what] = append(found[what], f.Kind)
			if f.Who.DisplayName == "" {
				t.Errorf("%s, %s: the finding does not say who did it: %+v", command, what, f)
			}
		case f.RequestID == "log_raw": // Vault itself tells of the third device
		case f.Kind == "broken_chain":
			breaks++
		case f.Kind == "not_judged": // the records that the forger cut off may still arrive
			for _, id := range f.Requests {
				delete(undeclared, id)
			}
		case isUndeclared && undeclared[f.RequestID] > 0:
			undeclared[f.RequestID]--
		default:
			t.Errorf("%s: a finding for something that did not happen: %+v", command, f)
		}
	}
	for what, want := range wantedKinds {
		slices.Sort(found[what])
		if !slices.Equal(found[what], want) {
			t.Errorf("%s, %s: found as %v, want %v", command, what, found[what], want)
		}
	}
	if breaks != m.breaks {
		t.Errorf("%s: %d breaks of a chain, want %d", command, breaks, m.breaks)
	}
	for id, n := range undeclared {
		if n != 0 {
			t.Errorf("%s: request %s: %d signatures without a record were not found", command, id, n)
		}
	}
	// Findings of the forger's misuses name no request of his, so they were only counted above.
	found[removeRecords] = []string{"undeclared_signature", "broken_chain"}
	found[editRecord] = []string{"broken_chain"}
	found[cutRecordsOff] = []string{"not_judged"}
	return found
}

// requestsWithoutRecords returns the number of declarations that the forger removed, by the id of
// the request to Vault. It finds them in the replicas' own files, which the forger did not change.
func (m *misuser) requestsWithoutRecords(t *testing.T) map[string]int {
	t.Helper()
	requests := map[string]int{}
	for _, path := range m.stack.AllRecords() {
		removed := map[uint64]int{} // declarations, by batch
		for _, r := range readRecords(t, path) {
			switch r.Event {
			case "token", "canary":
				if m.removedInputs[r.Input] {
					removed[r.Batch]++
				}
			case "batch": // the outcome, which has the id of the request
				if removed[r.Batch] > 0 && r.RequestID != "" {
					requests[r.RequestID] += removed[r.Batch]
				}
			}
		}
	}
	if len(requests) == 0 {
		t.Fatalf("no request for any of the %d removed inputs", len(m.removedInputs))
	}
	return requests
}
