package report_test

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"flag"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/logmerge"
	"signet/auditor/logscan"
	"signet/auditor/reconcile"
	"signet/auditor/records"
	"signet/auditor/report"
	"signet/auditor/vaultlog"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys/lifecycle"
)

var update = flag.Bool("update", false, "update the golden files")

// sampleReport returns a fully populated report whose client IDs contain HTML, CSV and
// terminal injection payloads.
func sampleReport() *report.Report {
	j := newJournal(report.Config{Rings: []lifecycle.RingConfig{ring}, MaxListed: 3})
	j.add(baseTime, audit.Record{Event: audit.EventStart})
	for i, client := range []string{"=1+1", "orders", "<script>alert(1)</script>", "a,\"b\"\n", "\u202eevil", "orders"} {
		j.issue(baseTime.Add(time.Duration(i)*hour/2), tokenRecord(client))
	}
	j.add(baseTime.Add(hour), audit.Record{Event: audit.EventRefresh, Kind: "reuse", SID: "s", ClientID: "login"})
	j.add(baseTime.Add(hour), audit.Record{Event: audit.EventRevoked, ClientID: "login", Subject: "user:a", Count: 2})
	j.add(baseTime.Add(hour), audit.Record{Event: audit.EventCommand, Kind: "sessions revoke", User: "root", Owner: "login", Count: 3})
	j.add(baseTime.Add(hour), audit.Record{Event: audit.EventCommand, Kind: "keys rotate", User: "root", Ring: "es"})
	k := newVaultKey(j)
	k.created[1] = baseTime.Add(-90 * day)
	k.rotate(baseTime.Add(hour))
	j.Finish(&vaultlog.Stats{Span: logscan.Span{From: baseTime, To: baseTime.Add(3 * hour)}}, &records.Summary{})
	j.Problem(records.Problem{Replica: "signet-0", Location: logscan.Location{File: "records.jsonl", Line: 7}, Description: "3 records are missing"})
	j.AddNote("a note")
	r := j.Report()
	r.Rules = logmerge.Rules{Signet: "0.6.0", Config: &logmerge.File{File: "signet.yaml", SHA256: "00fe"}, Accepted: &logmerge.File{File: "=accepted", SHA256: "00fd"}}
	r.Sources = report.Sources{Issuer: "https://tokens.example.com", Files: []report.SourceFile{
		{File: "records.jsonl", Log: "records", Bytes: 7, SHA256: "00ff"},
		{File: "-", Log: "vault_log"},
	}}
	r.Comparison = report.Comparison{Verdict: "findings", Unrecorded: 2, Findings: map[reconcile.Kind]int{"undeclared_signature": 2, "export": 1}}
	return r
}

// checkGolden compares got with the named golden file. With the -update flag, it rewrites
// the file first.
func checkGolden(t *testing.T, name string, got []byte) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		testutil.WriteFile(t, path, got)
	}
	want := testutil.ReadFile(t, path)
	expect.Equal(t, path, strings.Split(string(got), "\n"), strings.Split(string(want), "\n"))
}

func TestGoldenJSON(t *testing.T) {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(sampleReport()); err != nil {
		t.Fatal(err)
	}
	checkGolden(t, "sample.json", out.Bytes())
}

// No field may start with a character that a spreadsheet would treat as a formula prefix.
func TestGoldenCSV(t *testing.T) {
	var out bytes.Buffer
	if err := sampleReport().WriteCSV(&out); err != nil {
		t.Fatal(err)
	}
	checkGolden(t, "sample.csv", out.Bytes())
	rows, err := csv.NewReader(&out).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range rows {
		for _, field := range row {
			if field != "" && bytes.ContainsRune([]byte("=+-@\t\r"), rune(field[0])) {
				t.Errorf("field %q would be interpreted as a formula", field)
			}
		}
	}
}

// CLI commands write their records under a replica name such as "signet-0.commands". That
// name is listed in the coverage section, but the summary does not count it as a replica.
func TestCommandsDoNotCountAsReplicas(t *testing.T) {
	for name, c := range map[string]struct {
		replicas []string
		want     int // number of replicas in the summary
	}{
		"one replica":                {[]string{"signet-0"}, 1},
		"one replica with commands":  {[]string{"signet-0", "signet-0.commands"}, 1},
		"two replicas with commands": {[]string{"signet-0", "signet-0.commands", "signet-1"}, 2},
	} {
		j := newJournal(report.Config{})
		for _, replica := range c.replicas {
			j.add(baseTime, audit.Record{Event: audit.EventStart, Replica: replica})
		}
		if r := j.Report(); r.Summary.Replicas != c.want || len(r.Coverage.Replicas) != len(c.replicas) {
			t.Errorf("%s: got %d replicas: %+v", name, r.Summary.Replicas, r.Coverage.Replicas)
		}
	}
}

func TestBrokenChain(t *testing.T) {
	const numAdded, numListed = 150, 100
	j := newJournal(report.Config{})
	j.issue(baseTime, tokenRecord("a"))
	for range numAdded {
		j.Problem(records.Problem{Replica: "signet-0", Location: logscan.Location{File: "f", Line: 1}, Description: "p"})
	}
	r := j.Report()
	if r.Summary.Chain != report.ChainBroken {
		t.Errorf("chain = %s, want broken", r.Summary.Chain)
	}
	b, replicaBreaks := r.Coverage.Breaks, r.Coverage.Replicas[0].Breaks
	expect.Equal(t, "Count", b.Count, numAdded)
	expect.Equal(t, "number of listed breaks", len(b.Listed), numListed)
	expect.Equal(t, "the replica's breaks", replicaBreaks, numAdded)
}

func TestNoRecords(t *testing.T) {
	if r := newJournal(report.Config{}).Report(); r.Summary.Chain != report.ChainNone {
		t.Errorf("chain = %s, want %s", r.Summary.Chain, report.ChainNone)
	}
}

// The scenario of integration/core/release does not produce these members, so it cannot freeze them.
func TestReleasedOptionalMembers(t *testing.T) {
	for want, value := range map[string]any{
		`"without_head":1`:                       report.Comparison{WithoutHead: 1},
		`"late_retries":{"events":1,"sessions":`: report.Report{LateRetries: report.LateRetries{Events: 1}},
	} {
		t.Run(want, func(t *testing.T) {
			if got, err := json.Marshal(value); err != nil || !strings.Contains(string(got), want) {
				t.Errorf("got %s, %v; want it to contain %s", got, err, want)
			}
		})
	}
}
