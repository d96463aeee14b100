package auditcmd

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/admin/auditor/reconcile"
	"signet/admin/auditor/report"
	"signet/admin/auditor/vaultlog/vaultlogtest"
	"signet/audit"
	"signet/audit/recordstest"
	"signet/cmd/signet/internal/cli"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil/filetest"
)

// auditFixture is a directory with a configuration, the issuance records of one replica, and Vault's audit log. At first
// the logs have five tokens, signed ten seconds apart. It is also the current directory of the test.
type auditFixture struct {
	t       *testing.T
	dir     string
	now     time.Time // of the next record or request
	records recordstest.Chain
	by      vaultlogtest.Login // makes the next request

	vaultLog bytes.Buffer
	log      *vaultlogtest.Log // writes to vaultLog
	requests uint64            // in vaultLog
}

// The parameters that Vault does not hash.
var (
	clearLog  = []string{"input", "reference", "key_version"} // all that the commands need
	hashedLog []string                                        // none
)

func newAuditFixture(t *testing.T, clearMembers []string) *auditFixture {
	t.Helper()
	f := &auditFixture{
		t:       t,
		dir:     t.TempDir(),
		now:     time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC),
		records: recordstest.Chain{Replica: "signet-1"},
	}
	t.Chdir(f.dir)
	for _, name := range []string{"VAULT_TOKEN", "VAULT_ADDR", "VAULT_NAMESPACE", "VAULT_CACERT"} {
		t.Setenv(name, "")
	}
	t.Setenv("HOME", f.dir)
	t.Setenv("TMPDIR", f.dir) // the method reconcile checks that no temporary files are left here
	f.writeFile("signet.yaml", `issuer: https://tokens.example.com
vault:
  address: https://127.0.0.1:1
  auth: {method: token, token: {env: UNSET}}
rings:
  - {name: es}
redis: {insecure: true}
`)
	f.log = vaultlogtest.New(&f.vaultLog, vaultlogtest.Config{Clear: clearMembers})
	f.addRecord(audit.Record{Event: audit.EventStart})
	for i := range 5 {
		f.now = f.now.Add(10 * time.Second)
		f.issue(i)
	}
	return f
}

// issue adds a token to both logs. i is its number.
func (f *auditFixture) issue(i int) {
	f.t.Helper()
	digest := sha256.Sum256([]byte{byte(i)})
	input := base64.StdEncoding.EncodeToString(digest[:])
	jti := fmt.Sprint("jti-", i)
	batch := f.records.Seq + 1 // which is its first record's
	f.addRecord(audit.Record{Event: audit.EventToken, Batch: batch, JTI: jti, ClientID: "shop", Ring: "es", KeyVersion: 1, Input: input})
	f.sign(input, jti)
	f.addOutcome(batch)
}

// addOutcome records that the last request to Vault has signed a token, which was issued.
func (f *auditFixture) addOutcome(batch uint64) {
	f.addRecord(audit.Record{Event: audit.EventBatch, Batch: batch, Items: 1, Outcome: audit.OutcomeIssued, RequestID: vaultlogtest.ID(f.requests)})
}

func (f *auditFixture) addRecord(r audit.Record) { f.records.Add(f.now, r) }

func (f *auditFixture) sign(input, reference string) {
	f.t.Helper()
	err := f.log.Write(vaultlogtest.Batch{
		Time: f.now, Key: "es", Version: 1, Items: []vaultlogtest.Item{{Input: input, Reference: reference}}, By: f.by,
	})
	f.requests++
	if err != nil {
		f.t.Fatal(err)
	}
}

// signUndeclared adds a signature that no record declares, by a login that is no replica's.
func (f *auditFixture) signUndeclared(reference string) {
	f.t.Helper()
	f.by = vaultlogtest.Login{Accessor: "thief", Address: "10.0.0.66"}
	f.sign("dGhpZWY=", reference) // "thief" in base64
	f.by = vaultlogtest.Login{}
}

func (f *auditFixture) hashOf(name string) string {
	f.t.Helper()
	sum := sha256.Sum256(filetest.Read(f.t, filepath.Join(f.dir, name)))
	return hex.EncodeToString(sum[:])
}

func (f *auditFixture) writeFile(name, content string) {
	f.t.Helper()
	filetest.Write(f.t, filepath.Join(f.dir, name), content)
}

// writeLogs writes the records into two files, as after a rotation.
func (f *auditFixture) writeLogs() {
	f.t.Helper()
	const rotatedAfter = 4 // lines
	f.writeFile("records.1", strings.Join(f.records.Lines[:rotatedAfter], "\n")+"\n")
	f.writeFile("records", strings.Join(f.records.Lines[rotatedAfter:], "\n")+"\n")
	f.writeFile("audit.log", f.vaultLog.String())
}

// reconcile runs `signet audit reconcile` on the logs. It ends the test if the exit code is not wantCode, and fails it if
// temporary files are left.
func (f *auditFixture) reconcile(wantCode int, args ...string) (stdout, stderr string) {
	f.t.Helper()
	f.writeLogs()
	args = append([]string{"audit", "reconcile", "--records", "records*", "--vault-log", "audit.log"}, args...)
	stdout, stderr = signet.Run(f.t, wantCode, args...)
	left, err := filepath.Glob(filepath.Join(f.dir, "signet-reconcile-*"))
	if err != nil || len(left) > 0 {
		f.t.Errorf("left behind: %q, %v", left, err)
	}
	return stdout, stderr
}

// TestAuditReconcile compares logs that agree, and then logs with one signature that no record declares. That must not be
// reported if its request id is accepted, or if --until excludes its time.
func TestAuditReconcile(t *testing.T) {
	f := newAuditFixture(t, clearLog)
	stdout, stderr := f.reconcile(clitest.ExitOK)
	clitest.WantContains(t, stdout,
		"Vault's log: from 2026-03-01 12:00:10 to 2026-03-01 12:00:50; issuance records: from 2026-03-01 12:00:00 to 2026-03-01 12:00:50, chains: 1\n",
		"signet-1: from 2026-03-01 12:00:00 to 2026-03-01 12:00:50, 11 records, chain whole", // the start, and two for each token
		"5 signatures, 5 declarations: 0 honest retries",
		"\nno findings from 2026-03-01 12:00:10 to 2026-03-01 12:00:50\n",
	)
	if stderr != "" {
		t.Errorf("stderr: %q", stderr)
	}

	const red = "\x1b[31m" // a terminal would print in red from here on
	f.signUndeclared(red + "red")
	stdout, _ = f.reconcile(clitest.ExitFound)
	clitest.WantContains(t, stdout, "undeclared_signature: 1\n", "the issuer (signet-issuer)  10.0.0.66  update transit/sign/es  signed by Vault, and no record declares it", "\n1 finding from ")
	if strings.Contains(stdout, "\x1b") {
		t.Errorf("%q has control characters", stdout)
	}

	stdout, _ = f.reconcile(clitest.ExitFound, "-o", "json")
	var result struct {
		V        int
		Findings []reconcile.Finding
		Summary  reconcile.Summary
	}
	if err := json.Unmarshal([]byte(stdout), &result); err != nil {
		t.Fatalf("%v in %s", err, stdout)
	}
	if result.V != 1 || len(result.Findings) != 1 || result.Summary.Total() != 1 {
		t.Fatalf("%+v, want version 1 and one finding", result)
	}

	const byteOrderMark = "\ufeff" // some editors write one
	for _, reason := range []string{" # ours", ",ours", " , # ours"} {
		f.writeFile("accepted", byteOrderMark+result.Findings[0].RequestID+reason+"\n# looked at\n\n")
		stdout, _ = f.reconcile(clitest.ExitOK, "--accept", "accepted")
		clitest.WantContains(t, stdout,
			"REASON  FOUND\n2026-03-01 12:00:50  2026-03-01 12:00:50  1      the issuer (signet-issuer)  10.0.0.66  update transit/sign/es  ours    signed by Vault, and no record declares it\n",
			"1 accepted\njudged by signet dev, signet.yaml with the SHA-256 "+f.hashOf("signet.yaml")+", accepted with the SHA-256 "+f.hashOf("accepted")+"\nno findings",
		)
	}
	stdout, _ = f.reconcile(clitest.ExitOK, "--accept", "accepted", "-o", "json")
	clitest.WantContains(t, stdout, `"reason": "ours"`, `"sha256": "`+f.hashOf("accepted"))

	// At this time, the undeclared signature was not made yet.
	f.reconcile(clitest.ExitOK, "--until", "2026-03-01T12:00:49Z")
	f.reconcile(clitest.ExitFound, "--since", "2026-03-01T12:00:50+00:00")
}

// TestReplicasFlag: the fixture has the records of signet-1. Nothing is proven unless --replicas names just this one.
func TestReplicasFlag(t *testing.T) {
	f := newAuditFixture(t, clearLog)
	stdout, _ := f.reconcile(clitest.ExitOK)
	clitest.WantContains(t, stdout, "the records are those of signet-1: whether others ran is not known, unless --replicas names all")
	f.reconcile(clitest.ExitOK, "--replicas", "signet-1")
	stdout, _ = f.reconcile(clitest.ExitFailed, "--replicas", "signet-1,signet-2")
	clitest.WantContains(t, stdout, "--replicas names signet-2, and no given record is of it in this time")
	stdout, _ = f.reconcile(clitest.ExitFailed, "--replicas", "signet-2")
	clitest.WantContains(t, stdout, "there are records of signet-1, which --replicas does not name")
	for _, empty := range []string{"", "signet-1,"} {
		_, stderr := f.reconcile(clitest.ExitUsage, "--replicas", empty)
		clitest.WantContains(t, stderr, "--replicas has an empty name")
	}
}

// TestCommandsToEndLogins: a copied login of app1 signs. Vault's log has the host, and the advice must be the command
// that ends just this login. Whoever made the secret id chose the host's name, which must stay one word for a shell.
func TestCommandsToEndLogins(t *testing.T) {
	f := newAuditFixture(t, clearLog)
	for _, host := range []string{"app1", "a'; reboot #"} {
		f.by = vaultlogtest.Login{Accessor: "thief", Address: "10.0.0.66", Host: host}
		f.sign("dGhpZWY=", "x")
	}
	stdout, _ := f.reconcile(clitest.ExitFound)
	clitest.WantContains(t, stdout,
		"the issuer (signet-issuer) of app1 ",
		"\n  signet vault secret-id revoke --for app1 --config signet.yaml\n",
		`--for 'a'\''; reboot #' --config`,
	)
}

// TestAcceptFile gives files for --accept that accept nothing, though there is a finding.
func TestAcceptFile(t *testing.T) {
	f := newAuditFixture(t, clearLog)
	f.signUndeclared("x")
	for order, content := range map[string]string{"little endian": "\xff\xfe0\x00", "big endian": "\xfe\xff\x000"} {
		f.writeFile("accepted", content)
		_, stderr := f.reconcile(clitest.ExitFailed, "--accept", "accepted")
		if !strings.Contains(stderr, "accepted is UTF-16, as PowerShell writes files: save it as UTF-8") {
			t.Errorf("%s: %s", order, stderr)
		}
	}
	f.writeFile("accepted", "undeclared_signature\n")
	_, stderr := f.reconcile(clitest.ExitFound, "--accept", "accepted")
	clitest.WantContains(t, stderr, "note: --accept: no line of the file is the id of a finding")
}

// TestAuditFindsRecords: without --records, the commands read audit.file and its rotated files, but not the file
// records2, whose name only begins in the same way.
func TestAuditFindsRecords(t *testing.T) {
	f := newAuditFixture(t, clearLog)
	f.writeLogs()
	f.writeFile("signet.yaml", string(filetest.Read(t, "signet.yaml"))+"audit: {stdout: false, file: records}\n")
	f.writeFile("records2", "another file")

	stdout, _ := signet.Run(t, clitest.ExitOK, "audit", "reconcile", "--vault-log", "audit.log")
	clitest.WantContains(t, stdout, "5 declarations")
	stdout, _ = signet.Run(t, clitest.ExitOK, "audit", "trace", "jti-3", "--vault-log", "audit.log")
	clitest.WantContains(t, stdout, "shop")
	if got := f.reportComparison(clitest.ExitOK); got.Verdict != string(reconcile.Clean) {
		t.Errorf("%+v, want the verdict %s", got, reconcile.Clean)
	}

	f.signUndeclared("x")
	f.writeLogs()
	if got := f.reportComparison(clitest.ExitFound); got.Verdict != string(reconcile.Found) || got.Undeclared != 1 {
		t.Errorf("%+v, want the verdict %s, and 1 undeclared signature", got, reconcile.Found)
	}
}

// reportComparison makes a report, checks that it names all three files with their hashes, and returns what it says of
// the comparison.
func (f *auditFixture) reportComparison(wantCode int) report.Comparison {
	f.t.Helper()
	stdout, _ := signet.Run(f.t, wantCode, "audit", "report", "--vault-log", "audit.log", "--format", "json")
	var r report.Report
	if err := json.Unmarshal([]byte(stdout), &r); err != nil {
		f.t.Fatalf("%v in %s", err, stdout)
	}
	if r.Sources.Issuer != "https://tokens.example.com" || len(r.Sources.Files) != 3 {
		f.t.Errorf("the sources are %+v, want the issuer and 3 files", r.Sources)
	}
	if r.Summary.Tokens != 5 {
		f.t.Errorf("%d tokens, want 5", r.Summary.Tokens)
	}
	for _, source := range r.Sources.Files {
		content, err := os.ReadFile(source.File)
		if err != nil {
			f.t.Fatal(err)
		}
		sum := sha256.Sum256(content)
		if source.SHA256 != hex.EncodeToString(sum[:]) || source.Bytes != len(content) {
			f.t.Errorf("%+v, want %d bytes with the hash %x", source, len(content), sum)
		}
	}
	return r.Comparison
}

// TestReportOfHashedLog: the logs are compared only if --reconcile asks for it, because scripts rely on the exit code.
func TestReportOfHashedLog(t *testing.T) {
	f := newAuditFixture(t, hashedLog)
	f.writeLogs()
	args := []string{"audit", "report", "--records", "records*", "--vault-log", "audit.log", "--format", "json"}
	stdout, _ := signet.Run(t, clitest.ExitOK, args...)
	clitest.WantContains(t, stdout, `"verdict": "not_compared"`, "--reconcile compares it")
	stdout, _ = signet.Run(t, clitest.ExitOK, append(args, "--reconcile")...)
	clitest.WantContains(t, stdout, `"verdict": "clean"`)
}

// TestTimeline adds 103 undeclared signatures by one login, and one by each of 103 others. The first must be one row with
// its count, and only 100 rows are shown without --all.
func TestTimeline(t *testing.T) {
	f := newAuditFixture(t, clearLog)
	for range 103 {
		f.signUndeclared("x")
	}
	for i := range 103 {
		f.by = vaultlogtest.Login{Accessor: "thief", Address: fmt.Sprint("10.0.1.", i)}
		f.sign("dGhpZWY=", "x")
	}
	stdout, _ := f.reconcile(clitest.ExitFound)
	clitest.WantContains(t, stdout, "2026-03-01 12:00:50  2026-03-01 12:00:50  103    the issuer (signet-issuer)  10.0.0.66", "and 4 more rows; --all shows them", "undeclared_signature: 206\n")
	if n := strings.Count(stdout, "transit/sign/es"); n != 100 {
		t.Errorf("%d rows are shown, want 100:\n%s", n, stdout)
	}
	for _, flags := range [][]string{{"--all"}, {"-o", "json"}} {
		stdout, _ = f.reconcile(clitest.ExitFound, flags...)
		for id := uint64(6); id <= f.requests; id++ { // the first 5 are the fixture's
			if !strings.Contains(stdout, vaultlogtest.ID(id)) {
				t.Fatalf("%s does not show the request %s", flags, vaultlogtest.ID(id))
			}
		}
	}
}

// TestAuditReconcileOfHashedLog: in a hashed log, only Vault can tell whether a single undeclared signature is that of
// `signet vault check`. Each audit device hashes with another salt, so the command must ask for the device that wrote the
// log, "second".
func TestAuditReconcileOfHashedLog(t *testing.T) {
	f := newAuditFixture(t, hashedLog)
	stdout, _ := f.reconcile(clitest.ExitOK)
	clitest.WantContains(t, stdout, "5 signatures, 5 declarations")

	f.signUndeclared("x")
	stdout, stderr := f.reconcile(clitest.ExitFailed)
	clitest.WantContains(t, stdout, "not_judged: 1", "VAULT_TOKEN and --audit-device are missing or wrong", ", but not proven: see not_judged above")
	clitest.WantContains(t, stderr, "not proven")

	hashingVault(t, "second")
	t.Setenv("VAULT_TOKEN", "auditors")
	f.reconcile(clitest.ExitFound, "--audit-device", "second")
	f.reconcile(clitest.ExitFailed, "--audit-device", "third")
	stdout, _ = f.reconcile(clitest.ExitFailed, "--audit-device", "forbidden")
	clitest.WantContains(t, stdout, "policy signet-auditor")
}

// hashingVault starts a Vault that can only hash values, and sets VAULT_ADDR to its address. For the device deviceOfLog
// it returns the hashes of vaultlogtest, and for others different ones. It denies permission for the device "forbidden".
func hashingVault(t *testing.T, deviceOfLog string) {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		device, isHash := strings.CutPrefix(r.URL.Path, "/v1/sys/audit-hash/")
		if !isHash { // it is about the token itself
			_, _ = w.Write([]byte(`{"data": {"ttl": 3600}}`))
			return
		}
		if device == "forbidden" {
			http.Error(w, `{"errors":["permission denied"]}`, http.StatusForbidden)
			return
		}
		var in struct{ Input string }
		if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
			t.Error(err)
		}
		if device != deviceOfLog {
			in.Input = device + in.Input // in place of another salt
		}
		hash := vaultlogtest.New(nil, vaultlogtest.Config{}).Hash(in.Input)
		if err := json.NewEncoder(w).Encode(map[string]any{"data": map[string]string{"hash": hash}}); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(server.Close)
	t.Setenv("VAULT_ADDR", server.URL)
}

// TestEveryNight runs the command line that the package runs every night, at 3 in the morning. It must compare the logs
// of the day before, and ignore what was signed on other days. If the logs end before that day is over, not everything
// could be judged.
//
// The night is that of March 3rd. The tokens of the fixture are from March 1st.
func TestEveryNight(t *testing.T) {
	unit := string(filetest.Read(t, "../../../../deploy/package/signet-audit-reconcile.service"))
	_, rest, _ := strings.Cut(unit, "ExecStart=/usr/bin/signet audit reconcile --config /etc/signet/signet.yaml ")
	line, _, _ := strings.Cut(rest, "\n")
	flags, ok := strings.CutSuffix(line, " $FLAGS")
	if !ok {
		t.Fatalf("the unit has another command line:\n%s", unit)
	}
	f := newAuditFixture(t, clearLog)
	synctest.Test(t, func(t *testing.T) {
		f.t = t // in the bubble, only the bubble's t may be used
		yesterday := time.Date(2026, 3, 2, 0, 0, 0, 0, time.UTC)
		threeInTheMorning := yesterday.Add((24 + 3) * time.Hour)
		time.Sleep(time.Until(threeInTheMorning)) // sets the clock of the bubble

		// The logs end an hour before midnight.
		f.now = yesterday.Add(23 * time.Hour)
		f.issue(5)
		_, stderr := f.reconcile(clitest.ExitFailed, strings.Fields(flags)...)
		clitest.WantContains(t, stderr, "not proven")

		// Today somebody else has used the key. That is for the next night.
		f.now = yesterday.Add((24 + 1) * time.Hour)
		f.issue(6)
		f.signUndeclared("x")
		stdout, _ := f.reconcile(clitest.ExitOK, strings.Fields(flags)...)
		clitest.WantContains(t, stdout, "no findings from 2026-03-02 00:00:00 to 2026-03-03 00:00:00")
	})
}

// TestAuditOfJWTs: the configuration says that the key of JWTs for another server is imported into Vault, so its import
// must be no finding. Of two JWTs, only the first has a record.
func TestAuditOfJWTs(t *testing.T) {
	f := newAuditFixture(t, clearLog)
	f.writeFile("signet.yaml", string(filetest.Read(t, "signet.yaml"))+
		"jwts: [{name: release-bot, key: github-app, imported: true, claims: {iss: Iv23liABC}}]\n")
	err := f.log.Request(vaultlogtest.Request{Time: f.now, ID: "import", Operation: "update", Path: "transit/keys/github-app/import"})
	if err != nil {
		t.Fatal(err)
	}
	f.requests++
	declared := f.signJWT("app-1", withRecord)
	stdout, _ := f.reconcile(clitest.ExitOK)
	clitest.WantContains(t, stdout, "imported the key github-app at", "6 signatures, 6 declarations")

	f.now = f.now.Add(time.Second)
	undeclared := f.signJWT("app-2", withoutRecord)
	// Without a later record, `signet audit trace` could not say that the JWT has none.
	f.now = f.now.Add(time.Second)
	f.addRecord(audit.Record{Event: audit.EventStop})
	stdout, _ = f.reconcile(clitest.ExitFound)
	clitest.WantContains(t, stdout, "undeclared_signature: 1\n", "transit/sign/github-app")

	logs := []string{"--vault-log", "audit.log", "--records", "records*"}
	signet.Run(t, clitest.ExitOK, append([]string{"audit", "trace", declared}, logs...)...)
	signet.Run(t, clitest.ExitFound, append([]string{"audit", "trace", undeclared}, logs...)...)
	stdout, _ = signet.Run(t, clitest.ExitOK, "audit", "tokens", "--ring", "github-app", "--records", "records*")
	clitest.WantContains(t, stdout, "app-1")
	stdout, _ = signet.Run(t, clitest.ExitFound, append([]string{"audit", "report", "--format", "csv"}, logs...)...)
	clitest.WantContains(t, stdout, ",tokens_by_key_version,github-app v1,1", ",key_requests,planned_import,1")
}

type declaration bool

const (
	withRecord    declaration = true
	withoutRecord declaration = false
)

// signJWT adds a JWT for another server to the logs. Its signature is not a real one.
func (f *auditFixture) signJWT(jti string, declared declaration) (token string) {
	f.t.Helper()
	encode := base64.RawURLEncoding.EncodeToString
	signed := encode([]byte(`{"alg":"ES256","typ":"JWT"}`)) + "." + encode([]byte(`{"jti":"`+jti+`"}`))
	digest := sha256.Sum256([]byte(signed))
	input := base64.StdEncoding.EncodeToString(digest[:])
	batch := f.records.Seq + 1
	if declared == withRecord {
		f.addRecord(audit.Record{
			Event: audit.EventToken, Batch: batch, JTI: jti, Grant: "jwt", Profile: "release-bot", ClientID: "release",
			Ring: "github-app", KeyVersion: 1, Input: input,
		})
	}
	err := f.log.Write(vaultlogtest.Batch{
		Time: f.now, Key: "github-app", Version: 1, Items: []vaultlogtest.Item{{Input: input, Reference: "app"}},
	})
	if err != nil {
		f.t.Fatal(err)
	}
	f.requests++
	if declared == withRecord {
		f.addOutcome(batch)
	}
	return signed + ".c2ln" // "sig" in base64
}

// TestAuditReconcileOfNoLog: files that are no audit log must not seem to be without findings.
func TestAuditReconcileOfNoLog(t *testing.T) {
	f := newAuditFixture(t, clearLog)
	for content, wantError := range map[string]string{
		"":                "there is no line of an audit device in audit.log",
		`{"v":1}` + "\n":  "audit.log:1",
		"\x00\x01 no log": "could not be read",
	} {
		f.vaultLog.Reset()
		f.vaultLog.WriteString(content)
		stdout, stderr := f.reconcile(clitest.ExitFailed)
		clitest.WantContains(t, stderr, wantError)
		if strings.Contains(stdout, "no findings") {
			t.Errorf("%q: %s", content, stdout)
		}
	}
}

func TestAuditReconcileUsage(t *testing.T) {
	f := newAuditFixture(t, clearLog)
	f.writeFile("bad.yaml", "rings: 5\n")
	for args, c := range map[string]struct {
		code      int
		wantError string
	}{
		"--since tomorrow": {clitest.ExitUsage, "write a time such as"},
		"--until 5":        {clitest.ExitUsage, "write a time such as"},
		"--since 2026-03-02T00:00:00Z --until 2026-03-01T00:00:00Z": {clitest.ExitUsage, "is not before"},
		"--since 2026-03-02T00:00:00Z":                              {clitest.ExitFailed, "not proven"}, // after the logs
		"--until 2026-02-28T00:00:00Z":                              {clitest.ExitFailed, "not proven"}, // before them
		"--margin 0s":                                               {clitest.ExitUsage, "use a time such as 10s"},
		"-o yaml":                                                   {clitest.ExitUsage, "use table or json"},
		"--records none*":                                           {clitest.ExitUsage, "there is no such file"},
		"--records none":                                            {clitest.ExitFailed, "no such file"},
		"--records - --vault-log -":                                 {clitest.ExitUsage, "only one of them"},
		"--accept absent":                                           {clitest.ExitFailed, "reading what is accepted"},
		"--config bad.yaml":                                         {clitest.ExitFailed, "bad.yaml"},
		"surplus":                                                   {clitest.ExitUsage, "unknown argument"},
	} {
		_, stderr := f.reconcile(c.code, strings.Fields(args)...)
		clitest.WantContains(t, stderr, c.wantError)
	}
	_, stderr := signet.Run(t, clitest.ExitUsage, "audit", "reconcile", "--vault-log", "x")
	clitest.WantContains(t, stderr, "records")
}

func TestAuditSeenTokens(t *testing.T) {
	f := newAuditFixture(t, hashedLog)
	f.addRecord(audit.Record{Event: audit.EventStop})
	f.writeLogs()
	f.writeFile("api.log", "GET /health\n2026-03-01T14:00:00Z jti=forged\n")
	logs := []string{"--records", "records*", "--vault-log", "audit.log"}
	run := func(exitCode int, args ...string) (stdout, stderr string) {
		t.Helper()
		return signet.Run(t, exitCode, slices.Concat([]string{"audit"}, args, logs)...)
	}
	stdout, _ := run(clitest.ExitFound, "reconcile", "--seen", "api*")
	clitest.WantContains(t, stdout, "no record has the token forged in api.log:2", "unknown_token: 1")

	f.writeFile("accepted.txt", "# Accepted by: Ada\r\njti:forged, a drill\r\n")
	stdout, _ = run(clitest.ExitOK, "reconcile", "--seen", "api.log", "--accept", "accepted.txt")
	clitest.WantContains(t, stdout, "a drill (Ada)")
	stdout, _ = run(clitest.ExitOK, "report", "--seen", "api.log", "--accept", "accepted.txt", "--format", "json")
	clitest.WantContains(t, stdout, `"accepted_by": "Ada"`, `"log": "seen"`, "--seen=api.log")

	_, stderr := run(clitest.ExitUsage, "reconcile", "--seen", "missing.log")
	clitest.WantContains(t, stderr, "--seen missing.log: no such file")
}

// TestFindingsThatWereOnlyCounted: a comparison keeps only the first findings of each kind, so --all must say that there
// were more.
func TestFindingsThatWereOnlyCounted(t *testing.T) {
	t.Parallel()
	result := reconcile.Result{
		Findings: []reconcile.Finding{{Kind: reconcile.Export}, {Kind: reconcile.Export}},
		Summary:  reconcile.Summary{Findings: map[reconcile.Kind]int{reconcile.Export: 5}},
	}
	var out strings.Builder
	printed := cli.NewTable(&out)
	writeComparison(printed, &result, 100, true)
	_ = printed.Flush()
	clitest.WantContains(t, out.String(), "and 3 more of export, which were only counted")
}

// TestReconcileProgress: the speed of each stage must be computed from its own start. The last report of the hashing
// comes 12 seconds after its first one, with 2100 values: 175 a second. The first report of Vault's log has no speed yet.
func TestReconcileProgress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var printed bytes.Buffer
		report := reconcileProgress(&printed)
		for i := range int64(4) {
			report(reconcile.ReadingRecords, i<<20, 10<<20)
			report(reconcile.Hashing, i*600, 0)
			time.Sleep(3 * time.Second)
			report(reconcile.Hashing, i*600+300, 0)
		}
		time.Sleep(3 * time.Second) // lines come at most every 2 seconds
		report(reconcile.ReadingLog, 1<<20, 10<<20)
		clitest.WantContains(t, printed.String(), ": 2100 (175 a second)", ": 10 % of 10 MB ...")
		// A speed of 0 would mean that the start of the stage was set anew at the last report.
		if strings.Contains(printed.String(), "(0 a second)") {
			t.Errorf("printed %s", &printed)
		}
	})
}
