package auditing_test

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"signet/auditor/logscan/logscantest"
	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/realtest"
)

// Names of the misuses whose tokens are also traced and listed.
const (
	// These are performed by an attacker who has the replicas' Vault credentials.
	signToken         = "forged token signed"
	signWithReusedJTI = "forged token signed with a legitimate jti"

	// These are performed by a forger who has write access to the records files.
	removeRecords   = "records removed"
	editRecord      = "record edited"
	truncateRecords = "records truncated"
)

// thefts returns the attacks of someone who has the replicas' Vault credentials and a
// legitimate token. It adds the forged tokens to m.tokens.
func (m *misuses) thefts(t *testing.T, vaultToken, legitToken string) map[string]attack {
	t.Helper()
	const version = 2 // the version that has been signing since the rotation
	sign := func(body map[string]any, repeats int) attack {
		return attack{wantKind: "undeclared_signature", repeats: repeats, act: func(t *testing.T, i *insider) string {
			return i.do(t, vaultToken, http.MethodPost, "transit/sign/"+signingRing, body).RequestID
		}}
	}
	legitJTI := claimsOf(t, legitToken).JTI
	newJTIToken := replaceInClaims(t, legitToken, legitJTI, "forged")
	reusedJTIToken := replaceInClaims(t, legitToken, `"demo"`, `"root"`)
	m.tokens[signToken] = misusedToken{token: newJTIToken, verdict: "undeclared"}
	m.tokens[signWithReusedJTI] = misusedToken{token: reusedJTIToken, verdict: "undeclared"}
	unbatched := signRequest(version)
	delete(unbatched, "batch_input")
	unbatched["input"] = forgedInput("four")
	replayed := m.recordedBatch(t, version)

	return map[string]attack{
		signToken:                    sign(signRequest(version, signItem{Input: signingInput(newJTIToken), Reference: "forged"}), 0),
		signWithReusedJTI:            sign(signRequest(version, signItem{Input: signingInput(reusedJTIToken), Reference: legitJTI}), 0),
		"signed without a reference": sign(signRequest(version, signItem{Input: forgedInput("three")}), 0),
		"signed without a batch":     sign(unbatched, 0),
		// The replayed items are reported too, because no record refers to this request.
		"signed in a replayed batch": sign(signRequest(version, append(replayed, signItem{Input: forgedInput("five"), Reference: "forged-too"})...), len(replayed)),
	}
}

// operatorAttacks returns the attacks of an operator who has excessive permissions. They
// are numbered because each builds on the earlier ones.
func operatorAttacks() map[string]attack {
	const config = "transit/keys/" + signingRing + "/config"

	var backup any
	return map[string]attack{
		"01 signed through an alternate path": {wantKind: "other_path", act: post("transit/sign/"+signingRing+"/sha2-256", map[string]any{"input": forgedInput("six"), "prehashed": true})},
		"02 minimum version lowered": {wantKind: "key_config", act: func(t *testing.T, i *insider) string {
			i.postAsRoot(t, config, map[string]any{"min_encryption_version": 2, "min_decryption_version": 2}) // raising a minimum is legitimate
			return i.postAsRoot(t, config, map[string]any{"min_decryption_version": 1}).RequestID
		}},
		"03 key made exportable":      {wantKind: "key_config", act: post(config, map[string]any{"exportable": true})},
		"04 plaintext backup allowed": {wantKind: "key_config", act: post(config, map[string]any{"allow_plaintext_backup": true})},
		"05 key exported": {wantKind: "export", act: func(t *testing.T, i *insider) string {
			return i.do(t, i.stack.Vault.RootToken, http.MethodGet, "transit/export/signing-key/"+signingRing, nil).RequestID
		}},
		"06 key backed up": {wantKind: "backup", act: func(t *testing.T, i *insider) string {
			resp := i.do(t, i.stack.Vault.RootToken, http.MethodGet, "transit/backup/"+signingRing, nil)
			backup = resp.Data["backup"]
			return resp.RequestID
		}},
		"07 backup restored under another name": {wantKind: "restore", act: func(t *testing.T, i *insider) string {
			return post("transit/restore/innocent", map[string]any{"backup": backup})(t, i)
		}},
		"08 signed with the restored key": {wantKind: "undeclared_signature", act: post("transit/sign/innocent", signRequest(2, signItem{Input: forgedInput("seven")}))},
		"09 key replaced with another key's backup": {wantKind: "restore", act: func(t *testing.T, i *insider) string {
			return post("transit/restore/"+signingRing, map[string]any{"backup": i.backUpNewKey(t, "elsewhere"), "force": true})(t, i)
		}},
		"10 policy changed":                    {wantKind: "policy_changed", act: post("sys/policies/acl/signet-issuer", map[string]any{"policy": `path "*" { capabilities = ["read"] }`})},
		"11 role given more permissions":       {wantKind: "role_changed", act: post("auth/approle/role/signet-issuer", map[string]any{"token_policies": "root"})},
		"12 audit device with log_raw enabled": {wantKind: "audit_device_changed", act: post("sys/audit/third", map[string]any{"type": "file", "options": map[string]any{"file_path": "/dev/null", "log_raw": "true"}})},
	}
}

// misusedToken is a token involved in a misuse, with the expected audit results.
type misusedToken struct {
	token   string
	verdict string // expected verdict of `signet audit trace`
	listed  bool   // whether `signet audit tokens` lists it
	forged  bool   // whether to trace it using the forged records instead of the originals
}

// misuses holds what TestLongInjectedMisuse has done, for comparison with the findings.
type misuses struct {
	stack           *harness.Stack
	attacks         map[string]attack
	attackByRequest map[string]string       // see runAttacks
	tokens          map[string]misusedToken // by name of the misuse

	// Set by forgeRecords.
	removedInputs map[string]bool // signing inputs whose intent records were removed
	breaks        int             // number of breaks in the hash chains
}

func newMisuses(stack *harness.Stack) *misuses {
	return &misuses{
		stack: stack, attacks: map[string]attack{}, attackByRequest: map[string]string{},
		tokens: map[string]misusedToken{}, removedInputs: map[string]bool{},
	}
}

func (m *misuses) run(t *testing.T, i *insider, attacks map[string]attack) {
	t.Helper()
	maps.Copy(m.attacks, attacks)
	maps.Copy(m.attackByRequest, i.runAttacks(t, attacks))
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
	realtest.Long(t)
	t.Parallel()
	harness.OnlyOn(t, harness.Process) // the second device writes to the test's directory
	for form, initFlags := range logForms {
		t.Run(form, func(t *testing.T) {
			secondLog := filepath.Join(t.TempDir(), "second.log")
			stack := harness.New(t, &harness.Options{
				Replicas: 2, Audit: true, InitFlags: initFlags, Times: &shortKeyTimes, LogLevel: "error", Keeper: true,
				BeforeServe: func(s *harness.Stack) { enableDevice(t, s.Vault, "second", secondLog) },
			})
			a := newAuditor(t, stack)
			copyLogs := func() []string {
				logCopy := filepath.Join(t.TempDir(), "second.log")
				copyLines(t, secondLog, logCopy)
				return []string{a.copyLog(t), logCopy}
			}

			// Legitimate traffic.
			l := &loadGenerator{stack: stack}
			l.unpaced.Store(true) // so that the cuts hit requests in flight
			stopLoad := l.start(t)
			l.waitFor(t, 300)
			stack.Vault.Rotate(t, signingRing)
			for range 3 {
				stack.VaultLink.Cut()
				failures := l.failures()
				harness.Eventually(t, time.Minute, "requests fail", func() bool { return l.failures() > failures })
				stack.VaultLink.Restore()
				l.waitFor(t, l.count()+100)
			}
			l.unpaced.Store(false)
			if form != hashedLog { // too slow with a hashed log
				a.wantClean(t, "under load")
			}
			harness.Eventually(t, time.Minute, "the new key version is signing", func() bool { return l.versionIsSigning(t, 2) })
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
			m, i := newMisuses(stack), newInsider(stack, replicaAddress)
			m.run(t, i, m.thefts(t, i.logInLater(t), l.all()[0].token))
			// Wait for more records, so that the forger's truncation does not reach back to
			// the time of the theft. Otherwise the theft would be reported as inconclusive
			// instead of as a finding.
			waitForRecords(t, stack.Records(1), 3*truncatedRecords)
			l.waitFor(t, l.count()+100)
			stopLoad()
			for i := range stack.Replicas() {
				stack.Signet(i).Stop(t)
			}
			m.run(t, i, operatorAttacks())

			// The forger edits only a copy of the records.
			originalRecords := a.copyRecords(t)
			forgedRecords := a.copyRecords(t)
			m.forgeRecords(t, forgedRecords, l.all())
			layouts := inputLayouts(t, form, copyLogs(), forgedRecords)
			m.wantFound(t, a, layouts, originalRecords)
		})
	}
}

// truncatedRecords is the number of records that the forger cuts from the end of the second
// replica's file.
const truncatedRecords = 20

// waitForRecords waits until the file at path has grown by n records.
func waitForRecords(t *testing.T, path string, n int) {
	t.Helper()
	count := func() int { return bytes.Count(testutil.ReadFile(t, path), []byte("\n")) }
	want := count() + n
	harness.Eventually(t, time.Minute, fmt.Sprint(n, " more records"), func() bool { return count() >= want })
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
func (m *misuses) recordedBatch(t *testing.T, version int) []signItem {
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

// forgeRecords removes three records from the first replica's file, edits a fourth, and
// truncates the second replica's file. issuedTokens lists the tokens that callers received.
func (m *misuses) forgeRecords(t *testing.T, files []string, issuedTokens []issuedToken) {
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
func (m *misuses) wantFound(t *testing.T, a *auditor, layouts map[string][]string, originalRecords []string) {
	t.Helper()
	inputArgs := layouts[bothDevices]
	var reconcileResult reconcileOutput
	if exitCode := a.run(t, noInput, &reconcileResult, append([]string{"reconcile"}, inputArgs...)...); exitCode != exitFindings {
		t.Errorf("reconcile: exit code %d, want %d", exitCode, exitFindings)
	}
	found := m.wantOnlyMisuses(t, "reconcile", reconcileResult.Findings)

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
		reported = m.wantOnlyMisuses(t, "report", report.Comparison.Listed)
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
func (m *misuses) wantTheftFound(t *testing.T, a *auditor, layout string, args []string) {
	t.Helper()
	var got reconcileOutput
	a.run(t, noInput, &got, append([]string{"reconcile"}, args...)...)
	isTheft := func(f finding) bool { return m.attackByRequest[f.RequestID] == signToken }
	if !slices.ContainsFunc(got.Findings, isTheft) {
		t.Errorf("%s: stolen signature not found: %+v", layout, got.first())
	}
}

// wantListed runs `signet audit tokens` on the forged records and checks which of the
// misused tokens it lists. wantListed returns a table cell for each misuse.
func (m *misuses) wantListed(t *testing.T, a *auditor, records []string) map[string]string {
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

// wantOnlyMisuses asserts that the findings match the misuses exactly. It returns the kinds of
// finding reported for each misuse.
func (m *misuses) wantOnlyMisuses(t *testing.T, command string, findings []finding) map[string][]string {
	t.Helper()
	undeclared := m.requestsOf(t, m.removedInputs)
	altered := m.requestsOf(t, map[string]bool{signingInput(m.tokens[editRecord].token): true})
	maps.Copy(altered, undeclared)
	isIntact := func(request string) bool { return altered[request] == 0 }

	breaks := 0
	found := map[string][]string{}
	for _, f := range findings {
		misuse := m.attackByRequest[f.RequestID]
		if misuse == "" {
			misuse = m.attackByRequest[f.Path]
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
		case f.Kind == "broken_anchor" && !slices.ContainsFunc(f.Requests, isIntact): // the record was its batch's last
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

	for misuse, a := range m.attacks {
		if want := slices.Repeat([]string{a.wantKind}, 1+a.repeats); !slices.Equal(found[misuse], want) {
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

// requestsOf counts the intent records that have the given inputs, by Vault request ID.
// It reads the replicas' original files.
func (m *misuses) requestsOf(t *testing.T, inputs map[string]bool) map[string]int {
	t.Helper()
	requests := map[string]int{}
	for _, path := range m.stack.AllRecords() {
		matches := map[uint64]int{} // keyed by batch ID
		for _, r := range readRecords(t, path) {
			switch r.Event {
			case "token", "canary":
				if inputs[r.Input] {
					matches[r.Batch]++
				}
			case "batch": // the outcome record carries the request ID
				if matches[r.Batch] > 0 && r.RequestID != "" {
					requests[r.RequestID] += matches[r.Batch]
				}
			}
		}
	}
	if len(requests) == 0 {
		t.Fatalf("found no Vault request for any of the %d inputs", len(inputs))
	}
	return requests
}
