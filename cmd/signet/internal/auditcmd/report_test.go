package auditcmd

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/auditor/report"
	"signet/cmd/signet/internal/clitest"
	"signet/testutil"
	"signet/testutil/expect"
)

// newRecordsFile writes the records of a replica that started an hour ago, issued one token
// and stopped.
func newRecordsFile(t *testing.T) (path string, records *recordstest.Chain) {
	t.Helper()
	records = &recordstest.Chain{Replica: "signet-0"}
	at := time.Now().Add(-time.Hour)
	for _, r := range []audit.Record{
		{Event: audit.EventStart},
		{ // first record of batch 2
			Event: audit.EventToken, Batch: 2, JTI: "j", ClientID: "<b>orders", Grant: "client_credentials", Audience: []string{"a"},
			Ring: "es", KeyVersion: 1,
		},
		{Event: audit.EventBatch, Batch: 2, Items: 1, Outcome: audit.OutcomeIssued},
		{Event: audit.EventStop},
	} {
		records.Add(at, r)
		at = at.Add(time.Second)
	}
	return testutil.TempFile(t, "records.jsonl", records.Text()), records
}

// vaultLog is the path of an audit log from a real Vault. It has no requests for the key
// "es".
const vaultLog = "../../../../auditor/report/testdata/vault-1.21.2.log"

func TestAuditReport(t *testing.T) {
	f := clitest.NewDeployment(t)
	path, _ := newRecordsFile(t)
	makeReport := func(records string, flags ...string) (stdout string) {
		t.Helper()
		args := []string{"audit", "report", "--config", f.Config, "--records", records, "--vault-log", vaultLog, "--role", "signet-issuer"}
		stdout, _ = signet.Run(t, clitest.ExitOK, append(args, flags...)...)
		return stdout
	}

	out := filepath.Join(t.TempDir(), "report.html")
	stdout := makeReport(path, "--out", out)
	clitest.WantContains(t, stdout, out+": 1 token from 1 intent record\n  0 events to review\n  hash chain: intact\n  key ages: passed\n  reconciliation: ")
	// The page must escape the client ID, and must show the source of the key age as
	// "Vault" followed by a date.
	clitest.WantContains(t, string(testutil.ReadFile(t, out)), "&lt;b&gt;orders", "Vault, 20")
	info, err := os.Stat(out)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode().Perm() != 0o600 {
		t.Errorf("got mode %v, want 0600 because the report identifies clients and subjects", info.Mode())
	}

	clitest.WantContains(t, makeReport(path, "--format", "csv"), "tokens_by_client,<b>orders,1\n")

	pattern := filepath.Join(filepath.Dir(path), "rec*.jsonl")
	stdout = makeReport(pattern, "--format", "json", "--period", "week")
	var r report.Report
	if err := json.Unmarshal([]byte(stdout), &r); err != nil {
		t.Fatalf("parsing output: %v\n%s", err, stdout)
	}
	expect.Equal(t, "V", r.V, report.Version)
	expect.Equal(t, "Period", r.Period, report.Week)
	expect.Equal(t, "Summary.Tokens", r.Summary.Tokens, 1)
	if len(r.Keys.Versions) != 1 {
		t.Fatalf("got %d key versions, want 1: %+v", len(r.Keys.Versions), r.Keys)
	}
	v := r.Keys.Versions[0]
	expect.Equal(t, "Source", v.Source, report.FromVault)
	expect.Equal(t, "Verdict", v.Verdict, report.WithinLimits)
	if v.LastSigned.IsZero() {
		t.Error("LastSigned is not set")
	}
}

// Vault does not list the kid of an HS256 version, so the report takes it from the records.
func TestAuditReportRevokedHS256(t *testing.T) {
	f := clitest.NewDeployment(t)
	f.Vault.CreateKey("hs", "hmac")
	kid := strings.Repeat("A", 43)
	config := strings.Replace(string(testutil.ReadFile(t, f.Config)), "{name: es}", "{name: hs, algorithm: HS256}", 1)
	testutil.WriteFile(t, f.Config, config+"keys: {revoked_kids: ["+kid+"]}\n")
	records := &recordstest.Chain{Replica: "signet-0"}
	records.Add(time.Now(), audit.Record{Event: audit.EventStart})
	records.Add(time.Now(), audit.Record{Event: audit.EventCanary, Batch: 2, Ring: "hs", KeyVersion: 1, KID: kid})

	path := testutil.TempFile(t, "records.jsonl", records.Text())
	stdout, _ := signet.Run(t, clitest.ExitFailed, "audit", "report", "--config", f.Config, "--records", path, "--format", "json")
	var r report.Report
	if err := json.Unmarshal([]byte(stdout), &r); err != nil {
		t.Fatalf("parsing output: %v\n%s", err, stdout)
	}
	if len(r.Keys.Versions) != 1 || !r.Keys.Versions[0].Revoked {
		t.Errorf("got versions %+v, want one that is revoked", r.Keys.Versions)
	}
}

// If Vault cannot be read, the report must explain why key ages are missing.
func TestAuditReportWithoutVault(t *testing.T) {
	f := clitest.NewDeployment(t)
	path, _ := newRecordsFile(t)
	checkKeyAgeNote := func(name string) {
		t.Helper()
		stdout, _ := signet.Run(t, clitest.ExitFailed, "audit", "report", "--config", f.Config, "--records", path, "--format", "json")
		var r report.Report
		if err := json.Unmarshal([]byte(stdout), &r); err != nil {
			t.Fatalf("%s: parsing output: %v\n%s", name, err, stdout)
		}
		if len(r.Notes) != 1 || !strings.HasPrefix(r.Notes[0], "Key ages could not be read from Vault: ") {
			t.Errorf("%s: got notes %q, want one about key ages", name, r.Notes)
		}
		if r.Summary.Keys != report.UnknownAge {
			t.Errorf("%s: got key ages %s, want %s", name, r.Summary.Keys, report.UnknownAge)
		}
	}
	f.Vault.Seal(true)
	checkKeyAgeNote("sealed")
	t.Setenv("VAULT_TOKEN", "")
	checkKeyAgeNote("no token")
}

// The report is written even if the chain is broken.
func TestAuditReportBrokenChain(t *testing.T) {
	f := clitest.NewDeployment(t)
	path, records := newRecordsFile(t)
	records.Lines = slices.Delete(records.Lines, 2, 3) // remove the token's outcome record
	testutil.WriteFile(t, path, records.Text())
	out := filepath.Join(t.TempDir(), "report.html")
	stdout, stderr := signet.Run(t, clitest.ExitFound, "audit", "report", "--config", f.Config, "--records", path, "--out", out)
	clitest.WantContains(t, stdout, "hash chain: broken")
	clitest.WantContains(t, stderr, "broken in 1 place; for details, run `signet audit reconcile` for the same days")
	clitest.WantContains(t, string(testutil.ReadFile(t, out)), `role="alert"`)
}

func TestAuditReportAlwaysReconciles(t *testing.T) {
	f := newAuditFixture(t, hashedLog)
	f.writeLogs()
	run := func(wantCode int, flags string) (stdout, stderr string) {
		t.Helper()
		_ = os.Remove("report.html")
		stdout, stderr = signet.Run(t, wantCode, strings.Fields("audit report --records records* --out report.html "+flags)...)
		clitest.WantContains(t, string(testutil.ReadFile(t, "report.html")), "Signet audit report")
		return stdout, stderr
	}

	for _, flag := range []string{"", "--reconcile"} {
		stdout, _ := run(clitest.ExitOK, "--vault-log audit.log "+flag)
		clitest.WantContains(t, stdout, "reconciliation: clean")
		_, stderr := run(clitest.ExitFailed, flag)
		clitest.WantContains(t, stderr, "inconclusive: the logs were not reconciled: Vault's audit log was not provided")
	}
	run(clitest.ExitFailed, "--vault-log audit.log --since 2026-02-28")

	f.signUnrecorded("forged") // without a Vault token, it cannot be told from the probe of `signet vault check`
	f.writeLogs()
	_, stderr := run(clitest.ExitFailed, "--vault-log audit.log")
	clitest.WantContains(t, stderr, "these signatures have no issuance record")
}

// Vault cannot hash values during an outage, which must not cost the user the report.
func TestAuditReportIsWrittenWhileVaultIsUnavailable(t *testing.T) {
	f := newAuditFixture(t, hashedLog)
	f.writeLogs()
	vault := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	defer vault.Close()
	t.Setenv("VAULT_ADDR", vault.URL)
	t.Setenv("VAULT_TOKEN", "expired")

	var out strings.Builder
	signet.Exec(t.Context(), strings.Fields("audit report --records records* --vault-log audit.log --out report.html"), &out, &out)

	clitest.WantContains(t, out.String(), "report.html: 5 tokens")
}

// If the reporting period has no records, the report must not claim that the chain is
// intact.
func TestAuditReportEmptyPeriod(t *testing.T) {
	f := clitest.NewDeployment(t)
	path, _ := newRecordsFile(t)
	for _, span := range [][]string{
		{"--since", time.Now().Format(time.RFC3339)},
		{"--until", time.Now().Add(-2 * time.Hour).Format(time.RFC3339)},
	} {
		out := filepath.Join(t.TempDir(), "report.html")
		args := []string{"audit", "report", "--config", f.Config, "--records", path, "--out", out}
		stdout, stderr := signet.Run(t, clitest.ExitFailed, append(args, span...)...)
		clitest.WantContains(t, stdout, "hash chain: no records")
		clitest.WantContains(t, stderr, "pass the files for that period")
	}
}

// In the command lines below, RECORDS, LOG and EMPTY stand for file paths.
func TestAuditReportErrors(t *testing.T) {
	f := clitest.NewDeployment(t)
	recordsFile, _ := newRecordsFile(t)
	empty := testutil.TempFile(t, "empty", "")
	for line, c := range map[string]struct {
		code      int
		wantError string
	}{
		"":                               {clitest.ExitUsage, "requires --out"},
		"--format csv":                   {clitest.ExitUsage, "specify the issuance records"},
		"--records RECORDS --format xml": {clitest.ExitUsage, "use html, json or csv"},
		"--records RECORDS --format csv --period month":                                            {clitest.ExitUsage, "use hour, day or week"},
		"--records RECORDS --format csv --since tomorrow":                                          {clitest.ExitUsage, "use a time such as"},
		"--records RECORDS --format csv --until October":                                           {clitest.ExitUsage, "use a time such as"},
		"--records RECORDS --format csv --since 2026-10-02T00:00:00Z --until 2026-10-01T00:00:00Z": {clitest.ExitUsage, "is not before"},
		"--records - --vault-log - --format csv":                                                   {clitest.ExitUsage, "stdin"},
		"--records= --format csv":                                                                  {clitest.ExitUsage, "is empty"},
		"--records RECORDS --format csv more":                                                      {clitest.ExitUsage, `unknown argument "more"`},

		"--records /nowhere/r --format csv":              {clitest.ExitFailed, "/nowhere/r"},
		"--records RECORDS --out /nowhere/report.html":   {clitest.ExitFailed, "/nowhere"},
		"--records LOG --vault-log RECORDS --format csv": {clitest.ExitFailed, "found no issuance record in " + vaultLog + "; check that this is the right file"},
		"--records EMPTY --format csv":                   {clitest.ExitFailed, "found no issuance record in " + empty},
	} {
		flags := strings.Fields(strings.NewReplacer("RECORDS", recordsFile, "LOG", vaultLog, "EMPTY", empty).Replace(line))
		stdout, stderr := signet.Run(t, c.code, append([]string{"audit", "report", "--config", f.Config}, flags...)...)
		clitest.WantContains(t, stderr, c.wantError)
		if stdout != "" {
			t.Errorf("%q: unexpected stdout: %s", line, stdout)
		}
	}
}

// --out must not overwrite any input file.
func TestAuditReportProtectsInputs(t *testing.T) {
	f := clitest.NewDeployment(t)
	recordsFile, _ := newRecordsFile(t)
	input := testutil.TempFile(t, "some.log", "# a line\n")
	pattern := filepath.Join(filepath.Dir(input), "some*")
	for _, c := range []struct{ flag, value, out string }{
		{"--records", input, input},
		{"--records", pattern, input},
		{"--vault-log", input, input},
		{"--vault-log", pattern, input},
		{"--seen", input, input},
		{"--seen", pattern, input},
		{"--accept", input, input},
		{"--config", f.Config, f.Config},
	} {
		before := string(testutil.ReadFile(t, c.out))
		_, stderr := signet.Run(t, clitest.ExitUsage, "audit", "report", "--config", f.Config,
			"--records", recordsFile, "--vault-log", vaultLog, c.flag, c.value, "--out", c.out)
		clitest.WantContains(t, stderr, "is one of the input files")
		if after := string(testutil.ReadFile(t, c.out)); after != before {
			t.Fatalf("%s %s: the file was overwritten with %.40q", c.flag, c.value, after)
		}
	}
}

// The fixture has five tokens. The test adds a sixth with no outcome record, as if the
// replica had crashed. That token's fields look like spreadsheet formulas, so the CSV
// output must escape them.
func TestAuditTokens(t *testing.T) {
	f := newAuditFixture(t, unhashedLog)
	f.addRecord(audit.Record{
		Event: audit.EventToken, Batch: f.records.Seq + 1, JTI: "-x", ClientID: "=cmd", Subject: "@a", Audience: []string{"b", "https://ledger"},
		Ring: "es", KeyVersion: 2, Input: "eA==",
	})
	f.writeLogs()
	list := func(wantCode int, flags ...string) string {
		t.Helper()
		stdout, _ := signet.Run(t, wantCode, append([]string{"audit", "tokens", "--records", "records*"}, flags...)...)
		return stdout
	}
	for _, flag := range []string{"--ring", "--client", "--subject", "--audience"} {
		list(clitest.ExitUsage, flag, "") // simulates an unset shell variable
	}

	for flags, want := range map[string]int{
		"":                             6,
		"--ring es --key-version 1":    5,
		"--key-version 2":              1,
		"--client shop":                5,
		"--subject @a":                 1,
		"--audience https://ledger":    1,
		"--audience ledger":            0,
		"--ring other":                 0,
		"--since 2026-03-01T12:00:30Z": 4, // one each at 12:00:30 and 12:00:40, and two at 12:00:50
		"--until 2026-03-01T12:00:30Z": 2,
	} {
		text := list(clitest.ExitOK, append(strings.Fields(flags), "-o", "json")...)
		var out struct{ Tokens []audit.Record }
		if err := json.Unmarshal([]byte(text), &out); err != nil {
			t.Fatalf("%s: parsing output: %v\n%s", flags, err, text)
		}

		if len(out.Tokens) != want {
			t.Errorf("%s: got %d tokens, want %d\n%s", flags, len(out.Tokens), want, text)
		}
		if strings.Contains(text, `"input"`) { // a signing input may be the whole token except for its signature
			t.Errorf("%s: the output contains the signing input:\n%s", flags, text)
		}
	}

	csv := list(clitest.ExitOK, "--key-version", "2", "-o", "csv")
	clitest.WantContains(t, csv, ",'-x,'=cmd,'@a,b https://ledger,es,2,")
	if !strings.HasPrefix(csv, "time,jti,") {
		t.Errorf("missing CSV header:\n%s", csv)
	}

	table := list(clitest.ExitOK, "--key-version", "1")
	clitest.WantContains(t, table, "jti-4")
	if lines := strings.Count(table, "\n"); lines != 1+5 {
		t.Errorf("got %d lines, want the header and 5 tokens:\n%s", lines, table)
	}

	list(clitest.ExitFailed, "--since", "2026-02-01") // earlier than the first record
	list(clitest.ExitUsage, "-o", "yaml")
}
