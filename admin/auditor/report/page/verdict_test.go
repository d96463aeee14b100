package page_test

import (
	"html"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/admin/auditor/keychange"
	"signet/admin/auditor/logscan"
	"signet/admin/auditor/reconcile"
	"signet/admin/auditor/records"
	"signet/admin/auditor/report"
	"signet/admin/auditor/vaultlog"
	"signet/audit"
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
	r.SetComparison(report.Comparison{Verdict: string(verdict), From: startTime, To: startTime.Add(hour)})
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

func TestVerdict(t *testing.T) {
	const logsAgreeText = "the issuance records agree with Vault's audit log."
	const noEventsText = "No key revocations or security events were recorded; "
	historyWith := func(r audit.Record) *history {
		h := oneTokenHistory()
		h.add(startTime.Add(time.Minute), "signet-0", r)
		return h
	}
	brokenHistory := historyWith(audit.Record{Event: audit.EventRefresh, Kind: "reuse"})
	brokenHistory.Problem(chainBreak)
	withCaveat := reportWithVerdict(oneTokenHistory(), reconcile.Clean)
	withCaveat.Comparison.Caveat = "Vault identities were not checked"
	verdictPattern := regexp.MustCompile(`</h1>\n<p class="card verdict (\w+)">([^<]+)</p>`)
	for name, c := range map[string]struct {
		report      *report.Report
		class, text string
	}{
		"clean":        {reportWithVerdict(oneTokenHistory(), reconcile.Clean), "good", noEventsText + logsAgreeText},
		"caveat":       {withCaveat, "good", noEventsText + logsAgreeText + " Vault identities were not checked."},
		"logout":       {reportWithVerdict(historyWith(audit.Record{Event: audit.EventRevoked, SID: "s"}), reconcile.Clean), "good", noEventsText + logsAgreeText},
		"not compared": {reportWithVerdict(oneTokenHistory(), report.NotCompared), "warn", noEventsText + "the issuance records were not compared with Vault's audit log."},
		"inconclusive": {reportWithVerdict(oneTokenHistory(), reconcile.Inconclusive), "warn", noEventsText + "the comparison with Vault's audit log was inconclusive."},
		"revoked key":  {revocationReport(), "warn", "Review needed: 1 key version was revoked; " + logsAgreeText},
		"revocation of an unknown key": {
			reportWithVerdict(historyWith(audit.Record{Event: audit.EventCommand, Kind: audit.KeysRevoke}), reconcile.Clean),
			"warn", "Review needed: an operator ran signet keys revoke; " + logsAgreeText,
		},
		"finding without a mismatch": {
			reportWithKinds(reconcile.RootTokenCreated),
			"bad", "Review needed: reconciliation reported findings; no mismatch was found between the issuance records and Vault's audit log.",
		},
		"finding and missing input": {
			reportWithKinds(reconcile.RootTokenCreated, reconcile.NotEvaluated),
			"bad", "Review needed: reconciliation reported findings; part of the comparison with Vault's audit log was inconclusive.",
		},
		"mismatch": {
			reportWithKinds(reconcile.RootTokenCreated, reconcile.UnsignedRecord),
			"bad", "Review needed: reconciliation reported findings; the issuance records do not agree with Vault's audit log.",
		},
		"broken chain and reuse": {
			reportWithVerdict(brokenHistory, reconcile.Clean),
			"bad", "Review needed: the hash chain of the records is broken and 1 refresh token was reused; " + logsAgreeText,
		},
	} {
		got := verdictPattern.FindStringSubmatch(string(render(t, c.report)))
		if got == nil || got[1] != c.class || html.UnescapeString(got[2]) != c.text {
			t.Errorf("%s: got verdict %q, want %s: %s", name, got, c.class, c.text)
		}
	}
}

func TestComparisonCard(t *testing.T) {
	for kind, want := range map[reconcile.Kind]string{reconcile.RootTokenCreated: ">FINDINGS<", reconcile.UnsignedRecord: ">DISAGREE<"} {
		if !strings.Contains(string(render(t, reportWithKinds(kind))), want) {
			t.Errorf("%s: page does not contain %q", kind, want)
		}
	}
}

func TestRevocationComesFirst(t *testing.T) {
	page := string(render(t, revocationReport()))
	_, firstSection, _ := strings.Cut(page, "<section")
	firstSection, _, _ = strings.Cut(firstSection, "</section>")
	for _, want := range []string{"signet-es256 v1", revokedKID, "signet keys revoke", "&lt;script&gt;"} {
		if !strings.Contains(firstSection, want) {
			t.Errorf("first section does not contain %q", want)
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
