package stored_test

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"signet/audit"
	"signet/audit/schematest"
	"signet/clients"
	"signet/server/connect"
	"signet/testutil"
	"signet/testutil/expect"
)

// records returns the replica's records of the given event.
func (s *site) records(t *testing.T, event audit.Event) (all []audit.Record) {
	t.Helper()
	for line := range bytes.Lines(s.read(t, recordsFile)) {
		var r audit.Record
		if decode(t, line, &r); r.Event == event {
			all = append(all, r)
		}
	}
	return all
}

// auditArgs returns the arguments of an audit command that reads both logs.
func (s *site) auditArgs(command, records string, flags ...string) []string {
	args := []string{"audit", command, "--vault-log", vaultLogFile, "--records", records}
	if s.has(commandsFile) {
		args = append(args, "--records", commandsFile)
	}
	return append(args, flags...)
}

// acceptMissingHeads returns the flags that accept the day of a release that sent no heads. It
// first checks that those records are not proven.
func (s *site) acceptMissingHeads(t *testing.T) []string {
	t.Helper()
	packed, err := gzip.NewReader(bytes.NewReader(s.read(t, vaultLogFile)))
	must(t, err)
	log, err := io.ReadAll(packed)
	must(t, err)
	if bytes.Contains(log, []byte("signet-head-")) {
		return nil
	}

	var result reconciliation
	decode(t, s.run(t, 1, s.auditArgs("reconcile", recordsFile, "-o", "json")...), &result)
	var ids []byte
	for _, f := range result.Findings {
		if !strings.HasPrefix(f.ID, "heads:") {
			t.Errorf("got the finding %+v, want only missing heads", f)
		}
		ids = fmt.Appendln(ids, f.ID+", an old release")
	}
	return []string{"--accept", testutil.WriteIn(t, s.dir, "accepted-heads", ids)}
}

type reconciliation struct {
	Findings []struct {
		Kind, Message string
		ID            string `json:"request_id"`
	}
	Summary summary
}

type summary struct {
	Verdict                           string
	Signatures, Declarations, Batches int
	NoOutcome                         int `json:"no_outcome"`
}

func (s *site) reconcile(t *testing.T, code int, records string) (result reconciliation) {
	t.Helper()
	flags := append(s.acceptMissingHeads(t), "-o", "json")
	decode(t, s.run(t, code, s.auditArgs("reconcile", records, flags...)...), &result)
	return result
}

// wantClean checks that the records account for each token and canary, and for nothing else.
func (s *site) wantClean(t *testing.T, records string) {
	t.Helper()
	// The recorder made one request at a time, but a canary may have joined a batch.
	batches, rejected := map[uint64]bool{}, 0
	for _, r := range s.records(t, audit.EventBatch) {
		if r.Outcome == audit.OutcomeDiscarded { // a canary can meet the deactivation of its version
			rejected += r.Items
			continue
		}
		batches[r.Batch] = true
	}
	declarations := len(s.JTIs) + len(s.records(t, audit.EventCanary))
	want := summary{Verdict: "clean", Signatures: declarations - rejected, Declarations: declarations, Batches: len(batches)}
	expect.Equal(t, "summary", s.reconcile(t, 0, records).Summary, want)
}

func (s *site) checkReconcile(t *testing.T) {
	schematest.Check(t, s.read(t, recordsFile))
	if s.has(commandsFile) {
		schematest.Check(t, s.read(t, commandsFile))
	}
	s.wantClean(t, recordsFile)
}

// checkReformattedRecords sorts the members of each record, as a log shipper may. The auditor must
// then encode each record as the release did.
func (s *site) checkReformattedRecords(t *testing.T) {
	var sorted bytes.Buffer
	for line := range bytes.Lines(s.read(t, recordsFile)) {
		var members map[string]json.RawMessage
		decode(t, line, &members)
		must(t, json.NewEncoder(&sorted).Encode(members))
	}
	s.wantClean(t, testutil.WriteIn(t, s.dir, "sorted.jsonl", sorted.Bytes()))
}

// checkEditedRecords edits the first record and recomputes the chain, which only the hashes in
// Vault's log can reveal.
func (s *site) checkEditedRecords(t *testing.T) {
	var edited []byte
	var prev string
	for line := range bytes.Lines(s.read(t, recordsFile)) {
		var r audit.Record
		decode(t, line, &r)
		if r.Prev = prev; prev == "" {
			r.Build = "edited"
		}
		line = r.Append(nil)
		prev = audit.Hash(sha256.Sum256(line)).String()
		edited = append(append(edited, line...), '\n')
	}

	var kinds []string
	for _, f := range s.reconcile(t, exitFindings, testutil.WriteIn(t, s.dir, "edited.jsonl", edited)).Findings {
		kinds = append(kinds, f.Kind)
	}
	expect.Equal(t, "kinds of findings", slices.Compact(kinds), []string{"broken_anchor"})
}

func (s *site) checkTokenList(t *testing.T) {
	var list struct {
		Tokens []struct{ JTI, Outcome string }
	}
	decode(t, s.run(t, 0, "audit", "tokens", "--records", recordsFile, "-o", "json"), &list)
	var issued []string
	for _, token := range list.Tokens {
		if token.Outcome == string(audit.OutcomeIssued) {
			issued = append(issued, token.JTI)
		}
	}
	// The list is in the order of the outcomes, which a replica records after it has responded.
	expect.Equal(t, "issued tokens", slices.Sorted(slices.Values(issued)), slices.Sorted(slices.Values(s.JTIs)))
}

func (s *site) checkReport(t *testing.T) {
	var report struct {
		Summary struct{ Tokens int }
	}
	flags := append(s.acceptMissingHeads(t), "--reconcile", "--format", "json")
	decode(t, s.run(t, 0, s.auditArgs("report", recordsFile, flags...)...), &report)
	expect.Equal(t, "tokens", report.Summary.Tokens, len(s.JTIs))
}

// checkTrace verifies the token of the revoked key, which only the records still have.
func (s *site) checkTrace(t *testing.T) {
	var report struct {
		Check struct{ Result string } `json:"signature_check"`
	}
	decode(t, s.run(t, 0, s.auditArgs("trace", recordsFile, s.Inactive["revoked key"], "-o", "json")...), &report)
	expect.Equal(t, "signature", report.Check.Result, "valid")
}

// checkFingerprint checks that an upgrade does not look like a change of the clients.
func (s *site) checkFingerprint(t *testing.T) {
	var current uint32
	cfg := connect.ClientsConfig(s.cfg)
	cfg.OnLoad = func(l clients.LoadResult) { current = l.Fingerprint }
	_, err := clients.Open(cfg)
	must(t, err)

	want := fmt.Sprint(current)
	if s.records(t, audit.EventClients)[0].Fingerprint == 0 {
		want = "not recorded"
	}
	s.run(t, 0, s.auditArgs("report", recordsFile, append(s.acceptMissingHeads(t), "--out", "report.html")...)...)
	if !bytes.Contains(s.read(t, "report.html"), []byte(" to "+want)) {
		t.Errorf("the report does not give the fingerprint as %q", want)
	}
}
