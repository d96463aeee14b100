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
	"signet/testutil"
)

// The following constants name the misuses in TestLongInjectedMisuse, grouped by actor.

// Misuses by an attacker who has the replicas' Vault credentials.
const (
	signToken           = "forged token signed"
	signWithReusedJTI   = "forged token signed with a legitimate jti"
	signWithoutJTI      = "signed without a reference" // a batch item's reference normally holds the jti
	signWithoutBatch    = "signed without a batch"
	signInReplayedBatch = "signed in a replayed batch"
)

// Misuses by an operator who has excessive permissions.
const (
	signViaOtherPath    = "signed through an alternate path"
	lowerMinVersion     = "minimum version lowered"
	makeExportable      = "key made exportable"
	allowBackup         = "plaintext backup allowed"
	exportKey           = "key exported"
	backUpKey           = "key backed up"
	restoreUnderNewName = "backup restored under another name"
	signWithRestoredKey = "signed with the restored key"
	replaceKey          = "key replaced with another key's backup"
	writePolicy         = "policy changed"
	widenRole           = "role given more permissions"
	enableRawDevice     = "audit device with log_raw enabled"
)

// Misuses by a forger who has write access to the records files.
const (
	removeRecords   = "records removed"
	editRecord      = "record edited"
	truncateRecords = "records truncated"
)

// wantKinds lists the findings that `signet audit reconcile` must report for each misuse by the
// attacker or the operator.
var wantKinds = map[string][]string{
	signToken:         {"undeclared_signature"},
	signWithReusedJTI: {"undeclared_signature"},
	signWithoutJTI:    {"undeclared_signature"},
	signWithoutBatch:  {"undeclared_signature"},
	// The batch has three replayed items and one forged item. All four are reported,
	// because no record refers to this request.
	signInReplayedBatch: {"undeclared_signature", "undeclared_signature", "undeclared_signature", "undeclared_signature"},

	signViaOtherPath:    {"other_path"},
	lowerMinVersion:     {"key_config"},
	makeExportable:      {"key_config"},
	allowBackup:         {"key_config"},
	exportKey:           {"export"},
	backUpKey:           {"backup"},
	restoreUnderNewName: {"restore"},
	signWithRestoredKey: {"undeclared_signature"},
	replaceKey:          {"restore"},
	writePolicy:         {"policy_changed"},
	widenRole:           {"role_changed"},
	enableRawDevice:     {"audit_device_changed"},
}

// misusedToken is a token involved in a misuse, with the expected audit results.
type misusedToken struct {
	token   string
	verdict string // expected verdict of `signet audit trace`
	listed  bool   // whether `signet audit tokens` lists it
	forged  bool   // whether to trace it using the forged records instead of the originals
}

// A misuseInjector performs misuses and keeps track of them for comparison with the
// findings.
type misuseInjector struct {
	stack           *integration.Stack
	misuseByRequest map[string]string       // misuse name by request ID or path; see do
	tokens          map[string]misusedToken // by misuse name

	// Set by restoreSession.
	restoredClaims tokenClaims
	restoredAt     time.Time
	refreshToken   string

	// Set by forgeRecords.
	removedInputs map[string]bool // signing inputs whose intent records were removed
	breaks        int             // number of breaks in the hash chains
}

func newMisuseInjector(stack *integration.Stack) *misuseInjector {
	return &misuseInjector{stack: stack, misuseByRequest: map[string]string{}, tokens: map[string]misusedToken{}, removedInputs: map[string]bool{}}
}

// TestLongInjectedMisuse first checks that two replicas with keepers produce no findings
// under load, across a key rotation and three Vault outages. It then performs the misuses
// listed above. The audit commands must report all of them and nothing else. The test logs
// a table of each command's results.
//
// The commands read the logs of both audit devices. The attacker's first signature must
// also be found in every other layout of the input files; see inputLayouts. Those layouts
// are skipped for hashed logs, where reconciling costs one Vault call per record.
func TestLongInjectedMisuse(t *testing.T) {
	integration.OnlyOn(t, integration.Process) // the second device writes to the test's directory
	for form, initFlags := range logForms {
		t.Run(form, func(t *testing.T) {
			secondLog := filepath.Join(t.TempDir(), "second.log")
			stack := integration.New(t, &integration.Options{
				Replicas: 2, Audit: true, InitFlags: initFlags, Times: &shortKeyTimes, LogLevel: "error", Keeper: true,
				BeforeServe: func(s *integration.Stack) { enableDevice(t, s.Vault, "second", secondLog) },
			})
			a := newAuditor(t, stack)
			copyLogs := func() []string {
				logCopy := filepath.Join(t.TempDir(), "second.log")
				copyLines(t, secondLog, logCopy)
				return []string{a.copyLog(t), logCopy}
			}

			// Legitimate traffic.
			l := &loadGenerator{stack: stack}
			stopLoad := l.start(t)
			l.waitFor(t, 300)
			stack.Vault.Rotate(t, signingRing)
			for range 3 {
				stack.VaultLink.Cut()
				failures := l.failures()
				integration.Eventually(t, time.Minute, "requests fail", func() bool { return l.failures() > failures })
				stack.VaultLink.Restore()
				l.waitFor(t, l.count()+100)
			}
			if form != hashedLog { // too slow with a hashed log
				a.wantClean(t, "under load")
			}
			integration.Eventually(t, time.Minute, "the new key version is signing", func() bool { return l.versionIsSigning(t, 2) })
			l.waitFor(t, l.count()+100)
			logs := copyLogs() // copy the logs first, so that the records cover every signature in them
			for name, args := range inputLayouts(t, form, logs, a.copyRecords(t)) {
				var got reconcileOutput
				if exitCode := a.run(t, noInput, &got, append([]string{"reconcile"}, args...)...); exitCode != exitClean || len(got.Findings) > 0 {
					t.Errorf("%s: false positive: exit code %d, %+v", name, exitCode, got.first())
				}
			}

			// The attacker acts while the load is running. The operator and the forger act
			// after it has stopped.
			m := newMisuseInjector(stack)
			m.stealSignatures(t, l)
			// Wait for more records, so that the forger's truncation does not reach back to
			// the time of the theft. Otherwise the theft would be reported as inconclusive
			// instead of as a finding.
			waitForRecords(t, stack.Records(1), 3*truncatedRecords)
			l.waitFor(t, l.count()+100)
			stopLoad()
			for i := range stack.Replicas() {
				stack.Signet(i).Stop(t)
			}
			m.misusePermissions(t)

			// The forger edits only a copy of the records.
			originalRecords := a.copyRecords(t)
			forgedRecords := a.copyRecords(t)
			m.forgeRecords(t, forgedRecords, l.all())
			layouts := inputLayouts(t, form, copyLogs(), forgedRecords)
			m.wantFound(t, a, layouts, originalRecords)
		})
	}
}

// start runs the load in the background until stop is called.
func (l *loadGenerator) start(t *testing.T) (stop func()) {
	const callers = 12
	var stopped atomic.Bool
	var wg sync.WaitGroup
	wg.Go(func() {
		l.runUntil(t, callers, func(int) bool { return stopped.Load() })
	})
	return func() {
		stopped.Store(true)
		wg.Wait()
	}
}

// waitFor waits until at least the given number of tokens has been collected.
func (l *loadGenerator) waitFor(t *testing.T, tokens int) {
	t.Helper()
	integration.Eventually(t, time.Minute, fmt.Sprint(tokens, " tokens"), func() bool { return l.count() >= tokens })
}

// truncatedRecords is the number of records that the forger cuts from the end of the second
// replica's file.
const truncatedRecords = 20

// waitForRecords waits until the file at path has grown by n records.
func waitForRecords(t *testing.T, path string, n int) {
	t.Helper()
	count := func() int { return bytes.Count(testutil.ReadFile(t, path), []byte("\n")) }
	want := count() + n
	integration.Eventually(t, time.Minute, fmt.Sprint(n, " more records"), func() bool { return count() >= want })
}

// bothDevices names the input layout in which every misuse must be found.
const bothDevices = "both devices"

// inputLayouts returns command-line arguments for several ways in which an auditor might
// receive the logs, keyed by layout name. For a hashed log, which is slow to reconcile, it
// returns only bothDevices.
func inputLayouts(t *testing.T, logForm string, logs, records []string) map[string][]string {
	t.Helper()
	recordsArgs := repeatFlag("--records", records)
	bothDevicesArgs := slices.Concat(repeatFlag("--vault-log", logs), recordsArgs)
	if logForm == hashedLog {
		return map[string][]string{bothDevices: bothDevicesArgs}
	}

	dir := t.TempDir()
	var rotatedRecords []string
	for _, path := range records {
		rotatedRecords = append(rotatedRecords, rotateLog(t, dir, path)...)
	}
	tokens := readTokenRecords(t, records[0])
	since := tokens[len(tokens)/3].Time
	return map[string][]string{
		bothDevices:             bothDevicesArgs,
		"one device":            slices.Concat([]string{"--vault-log", logs[0]}, recordsArgs),
		"rotated files":         slices.Concat(repeatFlag("--vault-log", rotateLog(t, dir, logs[0])), repeatFlag("--records", rotatedRecords)),
		"partial, with --since": slices.Concat([]string{"--since", since, "--vault-log", logs[0]}, recordsArgs),
	}
}

// rotateLog simulates log rotation by splitting a file into two overlapping files and
// compressing the older one with gzip. It returns their paths.
func rotateLog(t *testing.T, dir, path string) []string {
	t.Helper()
	lines := bytes.SplitAfter(testutil.ReadFile(t, path), []byte("\n"))
	older := filepath.Join(dir, filepath.Base(path)+".1.gz")
	newer := filepath.Join(dir, filepath.Base(path))
	testutil.WriteFile(t, older, logscantest.Gzip(bytes.Join(lines[:len(lines)/2], nil)))
	testutil.WriteFile(t, newer, bytes.Join(lines[len(lines)/3:], nil))
	return []string{older, newer}
}

// do sends a Vault request, attributes it to the named misuse, and returns the response's
// data. The request is a GET if body is nil, and a POST otherwise.
func (m *misuseInjector) do(t *testing.T, token, misuse, path string, body map[string]any) map[string]any {
	t.Helper()
	method := http.MethodPost
	if body == nil {
		method = http.MethodGet
	}
	status, resp := m.stack.Vault.Do(t, token, method, path, body)
	id, _ := resp["request_id"].(string)
	if status == http.StatusNoContent {
		id = path // no body, so no request ID
	}
	if status/100 != 2 || id == "" {
		t.Fatalf("%s: status %d, %v", misuse, status, resp)
	}
	m.misuseByRequest[id] = misuse
	data, _ := resp["data"].(map[string]any)
	return data
}

// signItem is a batch item for transit/sign.
type signItem struct {
	Input     string `json:"input"`
	Reference string `json:"reference,omitempty"`
}

// signRequest returns a transit/sign body with the parameters that Signet sends.
func signRequest(keyVersion int, items ...signItem) map[string]any {
	return map[string]any{
		"key_version": fmt.Sprint(keyVersion), "hash_algorithm": "sha2-256", "marshaling_algorithm": "jws", "prehashed": "true", "batch_input": items,
	}
}

// forgedInput returns a signing input that no replica has recorded: the given text, padded
// to the length of a SHA-256 digest.
func forgedInput(text string) string {
	padded := text + strings.Repeat(".", sha256.Size)
	return base64.StdEncoding.EncodeToString([]byte(padded[:sha256.Size]))
}

// loginAsIssuer logs in with the replicas' credentials and returns the Vault token.
func loginAsIssuer(t *testing.T, stack *integration.Stack) (token string) {
	t.Helper()
	// Logins that use the same SecretID can be distinguished in Vault's audit log only by
	// their timestamps, which have one-second resolution. Avoid logging in during the same
	// second as a replica.
	second := time.Now().Unix()
	integration.Eventually(t, 5*time.Second, "the next second begins", func() bool { return time.Now().Unix() > second })
	return stack.Vault.Login(t, readCredential(t, stack.CredentialsDir, "role_id"), readCredential(t, stack.CredentialsDir, "secret_id"))
}

func readCredential(t *testing.T, dir, name string) string {
	t.Helper()
	return strings.TrimSpace(string(testutil.ReadFile(t, filepath.Join(dir, name))))
}

// stealSignatures performs the attacker's misuses.
func (m *misuseInjector) stealSignatures(t *testing.T, l *loadGenerator) {
	t.Helper()
	const path = "transit/sign/" + signingRing
	const version = 2 // the version that has been signing since the rotation
	token := loginAsIssuer(t, m.stack)
	legitToken := l.all()[0].token
	legitJTI := claimsOf(t, legitToken).JTI

	newJTIToken := replaceInClaims(t, legitToken, legitJTI, "forged")
	m.tokens[signToken] = misusedToken{token: newJTIToken, verdict: "undeclared"}
	m.do(t, token, signToken, path, signRequest(version, signItem{Input: signingInput(newJTIToken), Reference: "forged"}))

	reusedJTIToken := replaceInClaims(t, legitToken, `"demo"`, `"root"`)
	m.tokens[signWithReusedJTI] = misusedToken{token: reusedJTIToken, verdict: "undeclared"}
	m.do(t, token, signWithReusedJTI, path, signRequest(version, signItem{Input: signingInput(reusedJTIToken), Reference: legitJTI}))

	m.do(t, token, signWithoutJTI, path, signRequest(version, signItem{Input: forgedInput("three")}))

	unbatchedBody := signRequest(version)
	delete(unbatchedBody, "batch_input")
	unbatchedBody["input"] = forgedInput("four")
	m.do(t, token, signWithoutBatch, path, unbatchedBody)

	items := append(m.recordedBatch(t, version), signItem{Input: forgedInput("five"), Reference: "forged-too"})
	m.do(t, token, signInReplayedBatch, path, signRequest(version, items...))
}

// replaceInClaims replaces oldText with newText in a token's claims, leaving the signature
// unchanged.
func replaceInClaims(t *testing.T, token, oldText, newText string) string {
	t.Helper()
	parts := strings.Split(token, ".")
	claims, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil || !bytes.Contains(claims, []byte(oldText)) {
		t.Fatalf("decoding claims: %v; want %s in %s", err, oldText, claims)
	}
	parts[1] = base64.RawURLEncoding.EncodeToString(bytes.ReplaceAll(claims, []byte(oldText), []byte(newText)))
	return strings.Join(parts, ".")
}

// recordedBatch returns three items that a replica recorded in a single batch for the given
// key version.
func (m *misuseInjector) recordedBatch(t *testing.T, version int) []signItem {
	t.Helper()
	for _, path := range m.stack.AllRecords() {
		batches := map[uint64][]signItem{}
		for _, r := range readTokenRecords(t, path) {
			if r.Ring != signingRing || r.KeyVersion != version {
				continue
			}
			batches[r.Batch] = append(batches[r.Batch], signItem{Input: r.Input, Reference: r.JTI})
			if len(batches[r.Batch]) == 3 {
				return batches[r.Batch]
			}
		}
	}
	t.Fatal("found no batch with three items")
	return nil
}

// misusePermissions performs the operator's misuses with Vault's root token.
func (m *misuseInjector) misusePermissions(t *testing.T) {
	t.Helper()
	vault := m.stack.Vault
	root := vault.RootToken
	const config = "transit/keys/" + signingRing + "/config"
	m.do(t, root, signViaOtherPath, "transit/sign/"+signingRing+"/sha2-256", map[string]any{"input": forgedInput("six"), "prehashed": true})
	vault.Configure(t, signingRing, map[string]any{"min_encryption_version": 2, "min_decryption_version": 2}) // raising a minimum is legitimate
	m.do(t, root, lowerMinVersion, config, map[string]any{"min_decryption_version": 1})
	m.do(t, root, makeExportable, config, map[string]any{"exportable": true})
	m.do(t, root, allowBackup, config, map[string]any{"allow_plaintext_backup": true})
	m.do(t, root, exportKey, "transit/export/signing-key/"+signingRing, nil)
	backup := m.do(t, root, backUpKey, "transit/backup/"+signingRing, nil)["backup"]
	m.do(t, root, restoreUnderNewName, "transit/restore/innocent", map[string]any{"backup": backup})
	m.do(t, root, signWithRestoredKey, "transit/sign/innocent", signRequest(2, signItem{Input: forgedInput("seven")}))

	vault.Must(t, http.MethodPost, "transit/keys/elsewhere", map[string]any{"type": "ecdsa-p256", "exportable": true, "allow_plaintext_backup": true})
	otherBackup := vault.Must(t, http.MethodGet, "transit/backup/elsewhere", nil)["backup"]
	m.do(t, root, replaceKey, "transit/restore/"+signingRing, map[string]any{"backup": otherBackup, "force": true})

	m.do(t, root, writePolicy, "sys/policies/acl/signet-issuer", map[string]any{"policy": `path "*" { capabilities = ["read"] }`})
	m.do(t, root, widenRole, "auth/approle/role/signet-issuer", map[string]any{"token_policies": "root"})
	m.do(t, root, enableRawDevice, "sys/audit/third", map[string]any{"type": "file", "options": map[string]any{"file_path": "/dev/null", "log_raw": "true"}})
}

// forgeRecords removes three records from the first replica's file, edits a fourth, and
// truncates the second replica's file. issuedTokens lists the tokens that callers received.
func (m *misuseInjector) forgeRecords(t *testing.T, files []string, issuedTokens []issuedToken) {
	t.Helper()
	tokens := map[string]string{} // keyed by jti
	for i := range issuedTokens {
		tokens[claimsOf(t, issuedTokens[i].token).JTI] = issuedTokens[i].token
	}

	firstRecords := readRecords(t, files[0])
	var delivered []int // indexes of records for delivered tokens
	for i, r := range firstRecords {
		if r.Event == "token" && tokens[r.JTI] != "" {
			delivered = append(delivered, i)
		}
	}
	// Pick records near the end, so that the --since layout includes them. Space them out
	// so that each one causes a separate break in the chain.
	last := len(delivered) - 1
	removed := []int{delivered[last-20], delivered[last-60], delivered[last-120]}
	edited := delivered[last-90]
	// Truncating the second file does not break its chain.
	m.breaks = len(removed) + 1
	m.tokens[removeRecords] = misusedToken{token: tokens[firstRecords[removed[0]].JTI], verdict: "undeclared", forged: true}
	m.tokens[editRecord] = misusedToken{token: tokens[firstRecords[edited].JTI], verdict: "not_as_declared", listed: true, forged: true}

	var forged strings.Builder
	for i, r := range firstRecords {
		switch {
		case slices.Contains(removed, i):
			m.removedInputs[r.Input] = true
		case i == edited:
			forged.WriteString(strings.Replace(r.line, `"client_id":"demo"`, `"client_id":"evil"`, 1))
		default:
			forged.WriteString(r.line)
		}
	}
	testutil.WriteFile(t, files[0], forged.String())

	secondRecords := readRecords(t, files[1])
	keepCount := len(secondRecords) - truncatedRecords
	forged.Reset()
	for _, r := range secondRecords[:keepCount] {
		forged.WriteString(r.line)
	}
	testutil.WriteFile(t, files[1], forged.String())
	hasToken := false
	for _, r := range secondRecords[keepCount:] {
		if r.Event == "token" || r.Event == "canary" {
			m.removedInputs[r.Input] = true
		}
		if r.Event == "token" {
			hasToken = true
		}
	}
	if !hasToken {
		t.Fatal("the truncation did not remove any token records")
	}
}

// wantFound asserts that each audit command reports the misuses, and logs a table of the
// results. originalRecords holds the paths of the unmodified records files.
func (m *misuseInjector) wantFound(t *testing.T, a *auditor, layouts map[string][]string, originalRecords []string) {
	t.Helper()
	inputArgs := layouts[bothDevices]
	var reconcileResult reconcileOutput
	if exitCode := a.run(t, noInput, &reconcileResult, append([]string{"reconcile"}, inputArgs...)...); exitCode != exitFindings {
		t.Errorf("reconcile: exit code %d, want %d", exitCode, exitFindings)
	}
	found := m.wantAllFound(t, "reconcile", reconcileResult.Findings)

	reported := map[string][]string{}
	if len(layouts) > 1 { // the log is unhashed; see inputLayouts
		for layout, args := range layouts {
			if layout != bothDevices {
				m.wantTheftFound(t, a, layout, args)
			}
		}
		var report struct{ Comparison struct{ Listed []finding } }
		if exitCode := a.run(t, noInput, &report, append([]string{"report"}, inputArgs...)...); exitCode != exitFindings {
			t.Errorf("report: exit code %d, want %d", exitCode, exitFindings)
		}
		reported = m.wantAllFound(t, "report", report.Comparison.Listed)
	}

	vaultLogArgs := inputArgs[:4] // two --vault-log flags and their values
	forgedRecords := inputArgs[4:]
	traced := map[string]string{}
	for misuse, tok := range m.tokens {
		records := repeatFlag("--records", originalRecords)
		if tok.forged {
			records = forgedRecords
		}
		var got struct{ Verdict string }
		exitCode := a.run(t, tok.token, &got, slices.Concat([]string{"trace", "-"}, vaultLogArgs, records)...)
		if exitCode != exitFindings || got.Verdict != tok.verdict {
			t.Errorf("trace, %s: got %s, exit code %d, want %s, exit code %d", misuse, got.Verdict, exitCode, tok.verdict, exitFindings)
		}
		traced[misuse] = got.Verdict
	}
	listed := m.wantListed(t, a, forgedRecords)

	var table strings.Builder
	out := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(out, "MISUSE\tRECONCILE\tREPORT\tTRACE\tTOKENS")
	for _, misuse := range slices.Sorted(maps.Keys(found)) {
		cells := []string{misuse, strings.Join(found[misuse], " "), strings.Join(reported[misuse], " "), traced[misuse], listed[misuse]}
		_, _ = fmt.Fprintln(out, strings.Join(cells, "\t"))
	}
	_ = out.Flush()
	t.Logf("results by command:\n%s", &table)
}

// wantTheftFound asserts that the attacker's first signature is found in one input layout.
func (m *misuseInjector) wantTheftFound(t *testing.T, a *auditor, layout string, args []string) {
	t.Helper()
	var got reconcileOutput
	a.run(t, noInput, &got, append([]string{"reconcile"}, args...)...)
	isTheft := func(f finding) bool { return m.misuseByRequest[f.RequestID] == signToken }
	if !slices.ContainsFunc(got.Findings, isTheft) {
		t.Errorf("%s: stolen signature not found: %+v", layout, got.first())
	}
}

// wantListed runs `signet audit tokens` on the forged records and checks which of the
// misused tokens it lists. wantListed returns a table cell for each misuse.
func (m *misuseInjector) wantListed(t *testing.T, a *auditor, records []string) map[string]string {
	t.Helper()
	var list struct{ Tokens []record }
	if exitCode := a.run(t, noInput, &list, append([]string{"tokens"}, records...)...); exitCode != exitFindings {
		t.Errorf("tokens: got exit code %d, want %d for a broken chain", exitCode, exitFindings)
	}
	cells := map[string]string{}
	for misuse, tok := range m.tokens {
		input, jti := signingInput(tok.token), claimsOf(t, tok.token).JTI
		reusedJTI := misuse == signWithReusedJTI // the legitimate token with this jti is expected to be listed
		listed := slices.ContainsFunc(list.Tokens, func(r record) bool {
			return r.Input == input || r.JTI == jti && !reusedJTI
		})
		if listed != tok.listed {
			t.Errorf("tokens, %s: listed = %t, want %t", misuse, listed, tok.listed)
		}
		cells[misuse] = "not listed"
		if listed {
			cells[misuse] = "listed"
		}
	}
	return cells
}

// wantAllFound asserts that the findings match the misuses exactly. It returns the kinds of
// finding reported for each misuse.
func (m *misuseInjector) wantAllFound(t *testing.T, command string, findings []finding) map[string][]string {
	t.Helper()
	undeclared := m.requestsWithoutRecords(t)
	breaks := 0
	found := map[string][]string{}
	for _, f := range findings {
		misuse := m.misuseByRequest[f.RequestID]
		if misuse == "" {
			misuse = m.misuseByRequest[f.Path]
		}
		unrecorded := f.Kind == "undeclared_signature" || f.Kind == "extra_item"
		switch {
		case misuse != "":
			found[misuse] = append(found[misuse], f.Kind)
			if f.Principal.DisplayName == "" {
				t.Errorf("%s, %s: finding has no principal: %+v", command, misuse, f)
			}
		case f.RequestID == "log_raw": // the log_raw device is also found by querying Vault
		case f.Kind == "broken_chain":
			breaks++
		case f.Kind == "not_judged": // for all the auditor knows, the truncated records may still arrive
			for _, id := range f.Requests {
				delete(undeclared, id)
			}
		case unrecorded && undeclared[f.RequestID] > 0:
			undeclared[f.RequestID]--
		default:
			t.Errorf("%s: unexpected finding: %+v", command, f)
		}
	}
	for misuse, want := range wantKinds {
		slices.Sort(found[misuse])
		if !slices.Equal(found[misuse], want) {
			t.Errorf("%s, %s: got findings %v, want %v", command, misuse, found[misuse], want)
		}
	}
	if breaks != m.breaks {
		t.Errorf("%s: got %d chain breaks, want %d", command, breaks, m.breaks)
	}
	for id, n := range undeclared {
		if n != 0 {
			t.Errorf("%s: request %s: %d unrecorded signatures were not reported", command, id, n)
		}
	}
	// The forger makes no Vault requests, so the loop above counts the resulting findings
	// but cannot attribute them to a misuse. Add them here for the results table.
	found[removeRecords] = []string{"undeclared_signature", "broken_chain"}
	found[editRecord] = []string{"broken_chain"}
	found[truncateRecords] = []string{"not_judged"}
	return found
}

// requestsWithoutRecords counts the intent records that the forger removed, by Vault request ID.
// It reads the replicas' original files.
func (m *misuseInjector) requestsWithoutRecords(t *testing.T) map[string]int {
	t.Helper()
	requests := map[string]int{}
	for _, path := range m.stack.AllRecords() {
		removed := map[uint64]int{} // keyed by batch ID
		for _, r := range readRecords(t, path) {
			switch r.Event {
			case "token", "canary":
				if m.removedInputs[r.Input] {
					removed[r.Batch]++
				}
			case "batch": // the outcome record carries the request ID
				if removed[r.Batch] > 0 && r.RequestID != "" {
					requests[r.RequestID] += removed[r.Batch]
				}
			}
		}
	}
	if len(requests) == 0 {
		t.Fatalf("found no Vault request for any of the %d removed inputs", len(m.removedInputs))
	}
	return requests
}
