package report_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/auditor/keychange"
	"signet/auditor/logmerge"
	"signet/auditor/logscan"
	"signet/auditor/logscan/logscantest"
	"signet/auditor/report"
	"signet/auditor/vaultlog"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys/lifecycle"
)

var logStart = time.Date(2026, 11, 27, 0, 0, 0, 0, time.UTC)

// encodeChain encodes the records as a hash chain, with timestamps one second apart.
func encodeChain(all ...audit.Record) []byte {
	chain := recordstest.Chain{Replica: "signet-0"}
	for i, r := range all {
		chain.Add(logStart.Add(time.Duration(i)*time.Second), r)
	}
	return []byte(chain.Text())
}

func intentRecord(client string, batch uint64) audit.Record {
	return audit.Record{
		Event: audit.EventToken, Batch: batch, JTI: client, Grant: "client_credentials", ClientID: client, Auth: "client_secret_basic",
		Audience: []string{"https://a.example", "b"}, Ring: "signet-es256", KID: "k", KeyVersion: 2, Input: "aW5wdXQ=",
	}
}

// sampleRecords returns nine records: a start record, two batches in which three of the
// four tokens are issued, a rejection, and a refresh token reuse event.
func sampleRecords() []audit.Record {
	return []audit.Record{
		{Event: audit.EventStart, Build: "v1"},
		intentRecord("orders", 2), intentRecord("<script>", 2), intentRecord("orders", 2),
		{Event: audit.EventBatch, Batch: 2, Items: 3, Outcomes: []audit.Outcome{audit.OutcomeIssued, audit.OutcomeUnknown, audit.OutcomeIssued}},
		intentRecord("billing", 6),
		{Event: audit.EventRejected, ClientID: "orders", Endpoint: "token", Code: "invalid_scope"},
		{Event: audit.EventBatch, Batch: 6, Items: 1, Outcome: audit.OutcomeIssued, RequestID: "r"},
		{Event: audit.EventRefresh, Kind: "reuse", SID: "s", ClientID: "login"},
	}
}

func reportFromRecords(t *testing.T, paths ...string) *report.Report {
	t.Helper()
	c := report.New(report.Config{Now: logStart})
	readLogs(t, c, logscan.Source{Paths: paths}, logscan.Source{}, vaultlog.Filter{})
	return c.Report()
}

func readVaultLog(t *testing.T, c *report.Collector, path string, filter vaultlog.Filter) {
	t.Helper()
	noRecords := logscan.Source{Paths: []string{testutil.TempFile(t, "none", "")}}
	readLogs(t, c, noRecords, logscan.Source{Paths: []string{path}}, filter)
}

// readLogs feeds the issuance records and Vault's audit log to a Collector, as the
// reconcile package does.
func readLogs(t *testing.T, c *report.Collector, recordSource, vaultSource logscan.Source, filter vaultlog.Filter) {
	t.Helper()
	logs, err := logmerge.Open(recordSource, vaultSource, filter)
	if err != nil {
		t.Fatal(err)
	}
	defer logs.Close()
	reader := logs.Read(t.Context(), c.Problem)
	defer reader.Close()
	for reader.More() {
		c.Observe(reader)
	}
	if reader.Err() != nil {
		t.Fatal(reader.Err())
	}
	log := reader.LogStats()
	c.Finish(&log, reader.Finish())
}

// The report must be the same even if the records file was rotated in the middle of a
// batch.
func TestRecords(t *testing.T) {
	all := encodeChain(sampleRecords()...)
	rows := bytes.SplitAfter(all, []byte{'\n'})
	older, newer := bytes.Join(rows[:4], nil), bytes.Join(rows[4:], nil)
	for name, paths := range map[string][]string{
		"one file":                {testutil.TempFile(t, "a", all)},
		"two files, newest first": {testutil.TempFile(t, "b.gz", logscantest.Gzip(newer)), testutil.TempFile(t, "a", older)},
	} {
		t.Run(name, func(t *testing.T) {
			r := reportFromRecords(t, paths...)
			want := report.Summary{Tokens: 3, IntentRecords: 4, Replicas: 1, Chain: report.ChainIntact, Reuse: 1, Rejected: 1, Keys: report.UnknownAge}
			if r.Summary != want {
				t.Errorf("got  %+v\nwant %+v", r.Summary, want)
			}
			checkTotals(t, r, report.TokensByClient, map[string]uint64{"orders": 2, "billing": 1})
			checkTotals(t, r, report.TokensByAudience, map[string]uint64{"https://a.example": 3, "b": 3})
		})
	}
}

// Each case must produce exactly one chain break, which is reported at the line that
// reveals it.
func TestBrokenRecords(t *testing.T) {
	all := encodeChain(sampleRecords()...)
	rows := bytes.SplitAfter(all, []byte{'\n'})

	for name, c := range map[string]struct {
		content []byte
		line    int
	}{
		"modified value":                   {bytes.Replace(all, []byte("invalid_scope"), []byte("invalid_grant"), 1), 8}, // reported at the line after the change
		"string instead of number":         {bytes.Replace(all, []byte(`"kind":"reuse"`), []byte(`"kind":"reuse","items":"one"`), 1), 9},
		"record in a newer format version": {slices.Concat(bytes.Join(rows[:3], nil), []byte("{\"v\":2}\n"), bytes.Join(rows[3:], nil)), 4},
	} {
		t.Run(name, func(t *testing.T) {
			path := testutil.TempFile(t, "records.jsonl", c.content)
			r := reportFromRecords(t, path)
			if r.Summary.Chain != report.ChainBroken || r.Coverage.Breaks.Count != 1 {
				t.Fatalf("got chain %s with breaks %+v, want one break", r.Summary.Chain, r.Coverage.Breaks)
			}

			b := r.Coverage.Breaks.Listed[0]
			expect.Equal(t, "Line", b.Line, c.line)
			expect.Equal(t, "File", b.File, path)
			if b.Problem == "" {
				t.Error("Problem is empty")
			}
		})
	}
}

// The report's notes must mention that older records are missing, and must mention any
// batches that are therefore not counted.
func TestMissingRecords(t *testing.T) {
	rows := bytes.SplitAfter(encodeChain(sampleRecords()...), []byte{'\n'})
	r := reportFromRecords(t, testutil.TempFile(t, "first-record-missing", bytes.Join(rows[1:], nil)))
	expect.Equal(t, "Summary.Chain", r.Summary.Chain, report.ChainIntact)
	if len(r.Notes) != 1 {
		t.Fatalf("got %d notes, want 1: %+v", len(r.Notes), r.Notes)
	}
	if want := "before number 2"; !strings.Contains(r.Notes[0], want) {
		t.Errorf("Notes[0] = %q, want it to contain %q", r.Notes[0], want)
	}
	r = reportFromRecords(t, testutil.TempFile(t, "rotated-mid-batch", bytes.Join(rows[4:], nil)))
	if !slices.ContainsFunc(r.Notes, func(n string) bool { return strings.HasPrefix(n, "The tokens of 1 batch were not counted") }) {
		t.Errorf("got notes %q, want one about the uncounted batch", r.Notes)
	}
}

const realLog = "testdata/vault-1.21.2.log"

// The fixture is a real, hashed audit log with most kinds of key change (but no restore or
// import).
func TestVaultLog(t *testing.T) {
	policy := lifecycle.Policy{PublishDelay: time.Hour, RotationPeriod: 24 * time.Hour}
	c := report.New(report.Config{Now: logStart, Rings: []lifecycle.RingConfig{{Name: "signet-hs256", Policy: policy}}})
	readVaultLog(t, c, realLog, vaultlog.Filter{Keys: []string{"signet-es256", "signet-hs256"}})
	r := c.Report()

	var got []string
	for _, change := range r.Keys.Changes.Listed {
		got = append(got, fmt.Sprintf("%s %s: %s", change.Key, change.Kind, change.Detail))
		expect.Equal(t, string(change.Kind)+": DisplayName", change.DisplayName, "token")
		expect.Equal(t, string(change.Kind)+": RemoteAddress", change.RemoteAddress, "127.0.0.1")
		if change.RequestID == "" {
			t.Error("RequestID is empty")
		}
		if change.Accessor == "" {
			t.Error("Accessor is empty")
		}
	}

	want := []string{
		"signet-es256 created: ",
		"signet-es256 rotated: latest_version 2",
		"signet-es256 min_encryption_raised: min_encryption_version 0 to 2",
		"signet-es256 min_decryption_raised: min_decryption_version 1 to 2",
		"signet-es256 trimmed: min_available_version 2",
		"signet-es256 rotated: latest_version 3",
		"signet-es256 both_minimums_raised: min_encryption_version 2 to 3, min_decryption_version 2 to 3",
		"signet-es256 minimums_lowered: min_decryption_version 3 to 2",
		"signet-es256 configured: sets allow_plaintext_backup and exportable",
		"signet-es256 exported: ",
		"signet-es256 backed_up: ",
		"signet-es256 configured: sets deletion_allowed",
		"signet-es256 deleted: ",
		"signet-hs256 created: ",
		"signet-hs256 rotated: latest_version 2",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n  %s\nwant\n  %s", strings.Join(got, "\n  "), strings.Join(want, "\n  "))
	}

	// The emergency is both_minimums_raised. The alarms are the six changes from
	// minimums_lowered through deleted.
	s := r.Summary
	expect.Equal(t, "Rotations", s.Rotations, 3)
	expect.Equal(t, "Emergencies", s.Emergencies, 1)
	expect.Equal(t, "Alarms", s.Alarms, 6)

	v := r.Keys.Versions
	if len(v) != 2 {
		t.Fatalf("got %d versions, want 2: %+v", len(v), v)
	}
	if v[0].AgeSeconds == nil {
		t.Error("versions[0].AgeSeconds is nil")
	}
	expect.Equal(t, "versions[0].Source", v[0].Source, report.FromLog)
	expect.Equal(t, "versions[0].Verdict", v[0].Verdict, report.WithinLimits)

	log := r.Coverage.VaultLog
	if log == nil {
		t.Fatal("Coverage.VaultLog is nil")
	}
	if log.From.IsZero() {
		t.Error("log.From is zero")
	}
	if !log.From.Before(log.To) {
		t.Errorf("the log spans %v to %v, want a positive length", log.From, log.To)
	}
}

// A read that runs concurrently with a configuration change can return the new minimums
// before Vault logs its response to the change. The change must still be listed.
func TestReadDuringChange(t *testing.T) {
	var log bytes.Buffer
	writer := vaultlogtest.New(&log, vaultlogtest.Config{})
	request := func(r vaultlogtest.Request, minimum int) {
		r.ID = fmt.Sprint(r.Time.UnixNano())
		r.Response = fmt.Appendf(nil, `{"latest_version":2,"min_decryption_version":%d,"min_encryption_version":%d}`, minimum, minimum)
		if err := writer.Request(r); err != nil {
			t.Fatal(err)
		}
	}
	const path = "transit/keys/signet-es256"
	request(vaultlogtest.Request{Time: logStart, Operation: "read", Path: path}, 1)
	request(vaultlogtest.Request{
		Time: logStart.Add(time.Second), Duration: time.Second, Path: path + "/config", Data: []byte(`{"min_decryption_version":2,"min_encryption_version":2}`),
	}, 2)
	// Move the configuration change's response so that it follows the second read.
	responseAt := bytes.LastIndex(log.Bytes(), []byte(`{"auth"`))
	response := bytes.Clone(log.Bytes()[responseAt:])
	log.Truncate(responseAt)
	request(vaultlogtest.Request{Time: logStart.Add(1500 * time.Millisecond), Operation: "read", Path: path}, 2)
	log.Write(response)

	c := report.New(report.Config{Now: logStart})
	readVaultLog(t, c, testutil.TempFile(t, "audit.log", log.Bytes()), vaultlog.Filter{})
	all := c.Report().Keys.Changes.Listed
	if len(all) != 1 {
		t.Fatalf("got %d changes, want 1: %+v", len(all), all)
	}
	expect.Equal(t, "changes[0].Kind", all[0].Kind, keychange.BothMinimumsRaised)
	expect.Equal(t, "changes[0].Emergency", all[0].Emergency, true)
}

func TestVaultLogWithProblems(t *testing.T) {
	path := testutil.TempFile(t, "audit.log", append([]byte("not JSON\n"), testutil.ReadFile(t, realLog)...))
	c := report.New(report.Config{Now: logStart})
	readVaultLog(t, c, path, vaultlog.Filter{})
	notes := c.Report().Notes
	if len(notes) != 1 {
		t.Fatalf("got %d notes, want 1: %+v", len(notes), notes)
	}
	if want := "1 line of Vault's audit log could not be read"; !strings.Contains(notes[0], want) {
		t.Errorf("notes[0] = %q, want it to contain %q", notes[0], want)
	}
	if !strings.Contains(notes[0], path+":1") {
		t.Errorf("notes[0] = %q, want it to contain %q", notes[0], path+":1")
	}
}

// Vault does not hash creation times, so they are available even in a hashed audit log. The
// test reads the real log only up to the first trim request.
func TestCreationTimes(t *testing.T) {
	untilTrim, _, _ := bytes.Cut(testutil.ReadFile(t, realLog), []byte(`/trim"`))
	wholeLines := untilTrim[:bytes.LastIndexByte(untilTrim, '\n')+1]
	c := report.New(report.Config{Now: logStart, Rings: []lifecycle.RingConfig{{Name: "signet-es256", Policy: lifecycle.Policy{RotationPeriod: time.Hour}}}})
	readVaultLog(t, c, testutil.TempFile(t, "audit.log", wholeLines), vaultlog.Filter{})
	v := c.Report().Keys.Versions
	if len(v) != 1 {
		t.Fatalf("got %d versions, want 1: %+v", len(v), v)
	}
	expect.Equal(t, "versions[0].Version", v[0].Version, 2)
	expect.Equal(t, "versions[0].State", v[0].State, lifecycle.Active)
	expect.Equal(t, "CreatedAt", v[0].CreatedAt.Format(time.RFC3339Nano), "2026-11-27T22:39:55.65895Z")
}

func TestKeyChangesOmitDuplicatesAndOtherMounts(t *testing.T) {
	entry := func(id, mount string) string {
		return fmt.Sprintf(`{"time":%q,"type":"response","auth":{"display_name":"token"},`+
			`"request":{"id":%q,"operation":"update","mount_type":"transit","mount_point":%q,"path":"%[3]srestore/es"},"response":{}}`+"\n",
			baseTime.Format(time.RFC3339Nano), id, mount)
	}
	ours := entry("ours", "transit/")
	for name, extra := range map[string]string{"second device": ours, "another mount": entry("theirs", "other/")} {
		j := newJournal(report.Config{Rings: []lifecycle.RingConfig{ring}})
		readVaultLog(t, j.Collector, testutil.TempFile(t, "audit.log", ours+extra), vaultlog.Filter{Mount: "transit"})
		if got := j.Report().Keys.Changes.Listed; len(got) != 1 || got[0].RequestID != "ours" {
			t.Errorf("%s: got %+v, want only the change to Signet's key", name, got)
		}
	}
}
