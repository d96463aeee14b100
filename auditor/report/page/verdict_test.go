package page_test

import (
	"html"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/keychange"
	"signet/auditor/logscan"
	"signet/auditor/reconcile"
	"signet/auditor/records"
	"signet/auditor/report"
	"signet/auditor/vaultlog"
	"signet/testutil/expect"
	"signet/vaultkeys/lifecycle"
	"signet/vaultkeys/transit"
)

const revokedKID = "PC4QlcUYcW5I5nWsWfnfFQcGwWfIkPFwQbs0nrRcLlE"

// oneTokenHistory returns a history in which version 1 of the first ring signed one token.
func oneTokenHistory() *history {
	h := newHistory(startTime.Add(hour), lifecycle.RingConfig{Name: rings[0], Policy: policy})
	h.sign(startTime, "signet-0", audit.Record{Event: audit.EventToken, ClientID: "orders", Ring: rings[0], KeyVersion: 1, KID: revokedKID}, audit.OutcomeIssued)
	return h
}

// reportWithVerdict finishes h and returns its report, with the given reconciliation
// verdict.
func reportWithVerdict(h *history, verdict reconcile.Verdict) *report.Report {
	h.Finish(&vaultlog.Stats{Span: logscan.Span{From: startTime, To: startTime.Add(hour)}}, &records.Summary{})
	r := h.Report()
	r.SetComparison(report.Comparison{Verdict: string(verdict), From: r.From, To: r.To})
	r.Keys.Origins, r.Summary.Keys = []report.Origin{{Key: rings[0], From: report.CreatedInVault, AsOf: r.To}}, report.WithinLimits
	return r
}

// reportWithKinds returns a report that has one finding of each given kind.
func reportWithKinds(kinds ...reconcile.Kind) *report.Report {
	r := reportWithVerdict(oneTokenHistory(), reconcile.Found)
	r.Comparison.Findings = map[reconcile.Kind]int{}
	for _, kind := range kinds {
		r.Comparison.Findings[kind]++
	}
	return r
}

// revocationReport returns a report that covers an emergency key revocation. The issuance
// records agree with Vault's audit log.
func revocationReport() *report.Report {
	h, at := oneTokenHistory(), startTime.Add(time.Minute)
	state := transit.KeyData{Ring: lifecycle.Ring{Latest: 2, MinDecryption: 1}, Keys: versions{"1": {CreationTime: startTime}, "2": {CreationTime: at}}}
	h.addKeyRequest(at, rings[0], keychange.Rotate, state, "8d5b3a52-2f7e-4a35-9d51-d8ab3c1f5a11")
	state.MinEncryption, state.MinDecryption = 2, 2
	h.addKeyRequest(at, rings[0], keychange.Configure, state, "9d5b3a52-2f7e-4a35-9d51-d8ab3c1f5a12")
	h.add(at, "signet-0.commands", audit.Record{Event: audit.EventCommand, Kind: audit.KeysRevoke, User: hostileNames[0], Flags: []string{"--kid=" + revokedKID}})
	return reportWithVerdict(h, reconcile.Clean)
}

func TestRevocationComesFirst(t *testing.T) {
	page := string(render(t, revocationReport()))
	if firstPage, _, _ := strings.Cut(page, "<nav"); !strings.Contains(firstPage, "Key signet-es256 v1 at") {
		t.Error("the first page does not name the revoked version")
	}
	for _, want := range []string{"signet-es256 v1", revokedKID, "signet keys revoke", "&lt;script&gt;"} {
		if !strings.Contains(page, want) {
			t.Errorf("page does not contain %q", want)
		}
	}
	_, versionsTable, _ := strings.Cut(page, "<caption>Key versions")
	row := regexp.MustCompile(`signet-es256 v1<.*`).FindString(versionsTable)
	if !strings.Contains(row, ">REVOKED<") || strings.Contains(row, "good") {
		t.Errorf("got row %s, want it marked as revoked", row)
	}
}

// Without the command's record, the report cannot tell whether the operator gave a reason.
func TestReasonIsUnknownWithoutCommand(t *testing.T) {
	r := revocationReport()
	const noReason = "none given"
	before := strings.Count(string(render(t, r)), noReason)
	r.Keys.Revoked[0].User = ""
	if after := strings.Count(string(render(t, r)), noReason); after != before-1 {
		t.Errorf("the page says %q %d times with the command's record and %d times without it", noReason, before, after)
	}
}

var verdictPattern = regexp.MustCompile(`class="card verdict (\w+)">(.*)</p>`)

func TestVerdict(t *testing.T) {
	with := func(r audit.Record) *report.Report {
		h := oneTokenHistory()
		h.add(startTime.Add(10*time.Minute), "signet-0", r)
		return reportWithVerdict(h, reconcile.Clean)
	}
	logout := audit.Record{Event: audit.EventRevoked, SID: "s"}
	lateLog, accepted := with(logout), with(logout)
	lateLog.Coverage.VaultLog.From, lateLog.Comparison.From = startTime.Add(5*time.Minute), startTime.Add(5*time.Minute)
	accepted.Comparison.NumAccepted = 1
	broken, outages := oneTokenHistory(), oneTokenHistory()
	broken.Problem(chainBreak)
	for _, second := range []int{1, 2, 3, 600, 601} {
		outages.sign(startTime.Add(time.Duration(second)*time.Second), "signet-0", audit.Record{Event: audit.EventCanary}, audit.OutcomeUnknown)
	}

	for name, c := range map[string]struct {
		report      *report.Report
		class, text string
	}{
		"logout":                  {with(logout), "good", "No open findings"},
		"failed logout":           {with(audit.Record{Event: audit.EventRevoked, SID: "s", Reason: "no Redis"}), "warn", "not confirmed"},
		"accepted":                {accepted, "warn", "1 finding was accepted"},
		"late log":                {lateLog, "warn", "only part of the period"},
		"outages":                 {reportWithVerdict(outages, reconcile.Clean), "warn", "2 interruptions"},
		"not compared":            {reportWithVerdict(oneTokenHistory(), report.NotCompared), "warn", "Not proven"},
		"inconclusive":            {reportWithVerdict(oneTokenHistory(), reconcile.Inconclusive), "warn", "Not proven"},
		"revoked key":             {revocationReport(), "warn", "1 key version was revoked"},
		"unknown revoked key":     {with(audit.Record{Event: audit.EventCommand, Kind: audit.KeysRevoke}), "warn", "key revocation was requested"},
		"missing input":           {reportWithKinds(reconcile.RootTokenCreated, reconcile.NotEvaluated), "bad", "Not proven"},
		"reuse":                   {with(audit.Record{Event: audit.EventRefresh, Kind: "reuse"}), "warn", "To review: 1 refresh token was reused"},
		"lost records":            {with(audit.Record{Event: audit.EventLost, Count: 1}), "bad", "1 alarm"},
		"Vault outage with HS256": {with(audit.Record{Event: audit.EventKeys, Kind: "stale"}), "warn", "1 alarm indicates an outage"},
		"Redis outage with HS256": {with(audit.Record{Event: audit.EventKeys, Kind: "kid_unknown"}), "warn", "1 alarm indicates an outage"},
		"replaced key":            {with(audit.Record{Event: audit.EventKeys, Kind: "key_changed"}), "bad", "1 alarm was raised"},
		"missing and unrecorded":  {reportWithKinds(reconcile.UnsignedRecord, reconcile.BrokenAnchor), "bad", "1 recorded signature is missing"},
		"broken chain":            {reportWithVerdict(broken, reconcile.Clean), "bad", "hash chain"},
	} {
		t.Run(name, func(t *testing.T) {
			got := verdictPattern.FindStringSubmatch(string(render(t, c.report)))
			if got == nil {
				t.Fatal("the page has no verdict")
			}
			expect.Equal(t, "class", got[1], c.class)
			if !strings.Contains(html.UnescapeString(got[2]), c.text) {
				t.Errorf("verdict = %q, want it to contain %q", html.UnescapeString(got[2]), c.text)
			}
		})
	}
}

func TestNoFindingLooksClean(t *testing.T) {
	for _, kind := range reconcile.Kinds {
		r, want := reportWithKinds(kind), "bad"
		if !kind.IndicatesMisuse() {
			r.Comparison.Verdict, want = string(reconcile.Inconclusive), "warn"
		}
		page := string(render(t, r))
		if got := verdictPattern.FindStringSubmatch(page); got[1] != want || strings.Contains(page, "No open findings") {
			t.Errorf("%s: got verdict %q, want %s", kind, got[1:], want)
		}
		if got := strings.Contains(page, "the logs contradict each other"); got != (kind.IndicatesMismatch() && kind != reconcile.UnsignedRecord) {
			t.Errorf("%s: the page reports a mismatch: %t", kind, got)
		}
	}
}
