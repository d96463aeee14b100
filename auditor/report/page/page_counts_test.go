package page_test

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/keychange"
	"signet/auditor/reconcile"
	"signet/vaultkeys/lifecycle"
	"signet/vaultkeys/transit"
)

func TestSignaturesAddUp(t *testing.T) {
	for want, c := range map[string]struct {
		logged  int
		verdict reconcile.Verdict
	}{
		"2.": {2, reconcile.Clean},
		"5: 3 more, for other recorded attempts.": {5, reconcile.Clean},
		"5: 3 more.": {5, reconcile.Found},
		"1: 1 fewer, at the edges of the period.": {1, reconcile.Clean},
		"1: 1 fewer.": {1, reconcile.Inconclusive},
	} {
		t.Run(want, func(t *testing.T) {
			h := oneTokenHistory()
			h.sign(startTime, "signet-0", audit.Record{Event: audit.EventCanary}, audit.OutcomeIssued)
			r := reportWithVerdict(h, c.verdict)
			r.Comparison.Signatures = c.logged
			got := answers(t, r)[signatures]
			got.want(t, got.class, "1 issued token + 1 test = 2 signatures. Vault logged "+want)
		})
	}
}

func TestTokensWithoutOutcome(t *testing.T) {
	for want, h := range map[string]*history{
		"received 1 token; 2 more may have been issued": oneTokenHistory(),
		"2 tokens may have been issued":                 newHistory(startTime),
	} {
		t.Run(want, func(t *testing.T) {
			for range 2 { // each outcome precedes its intent record
				h.add(startTime, "signet-0", audit.Record{Event: audit.EventBatch, Batch: h.seq["signet-0"] + 2, Outcome: audit.OutcomeIssued})
				h.add(startTime, "signet-0", audit.Record{Event: audit.EventToken, ClientID: "moved"})
			}
			h.add(startTime, "signet-0", audit.Record{Event: audit.EventCanary})
			r := reportWithVerdict(h, reconcile.Clean)
			answers(t, r)[recipients].want(t, "", want, "outcome: moved (2).")
			if !strings.Contains(string(render(t, r)), "Tokens that may have been issued, by client") {
				t.Error("the table of their clients is missing")
			}
			if text, err := json.Marshal(r.Summary); !strings.Contains(string(text), `"tokens_without_outcome":2`) {
				t.Errorf("got %s (error %v), want 2 tokens without an outcome", text, err)
			}
		})
	}
	if text, err := json.Marshal(cleanReport()); err != nil || strings.Contains(string(text), "without_outcome") {
		t.Errorf("got %s (error %v), want no count of zero", text, err)
	}
}

// A flood of one kind of event displaces none of the kinds before it.
func TestRoutineEventsAreLeftOutFirst(t *testing.T) {
	ranks := []struct {
		name    string
		records []audit.Record
	}{
		{"alarms or suspicious refreshes", []audit.Record{{Event: audit.EventLost}, {Event: audit.EventKeys, Kind: "vanished"}, {Event: audit.EventRefresh, Kind: "tampered"}}},
		{"key or client-wide revocations", []audit.Record{
			{Event: audit.EventCommand, Kind: audit.KeysRevoke},
			{Event: audit.EventCommand, Kind: audit.SessionsRevokeAll},
			{Event: audit.EventCommand, Kind: audit.SessionsRevoke, Owner: "login"},
		}},
		{"outage alarms or unconfirmed revocations", []audit.Record{{Event: audit.EventKeys, Kind: "stale"}, {Event: audit.EventRevoked, SID: "s", Reason: "no Redis"}}},
		{"commands", []audit.Record{{Event: audit.EventCommand, Kind: audit.SessionsRevoke, Subject: "user:leaver"}}},
		{"reused refresh tokens", []audit.Record{{Event: audit.EventRefresh, Kind: "reuse", Generation: 7, Presented: 4}}},
		{"possible late retries", []audit.Record{{Event: audit.EventRefresh, Kind: "reuse", Generation: 7, Presented: 6}}},
		{"undelivered tokens", []audit.Record{{Event: audit.EventUndelivered}}},
		{"logouts", []audit.Record{{Event: audit.EventRevoked, SID: "s"}}},
	}

	var important []audit.Record
	for _, flood := range ranks {
		t.Run(flood.name, func(t *testing.T) {
			h := oneTokenHistory()
			for _, r := range important {
				h.add(startTime, "important", r)
			}
			for i := range 500 - len(important) {
				h.add(startTime.Add(time.Second), "flood", flood.records[i%len(flood.records)])
			}

			page := string(render(t, h.Report()))
			if got := strings.Count(page, " of important<"); got != len(important) {
				t.Errorf("got %d of the %d more important events", got, len(important))
			}
			if want := "Counted but not listed: 300 " + flood.name + "."; !strings.Contains(page, want) {
				t.Errorf("the page does not say %q", want)
			}
		})

		important = append(important, flood.records...)
	}
}

func TestRotationsDoNotDisplaceExport(t *testing.T) {
	h := oneTokenHistory()
	h.AddKeyRequest(&keychange.Request{Time: startTime, Key: rings[1], Action: keychange.Export, RequestID: "the-export"})
	for i := range 600 {
		h.addKeyRequest(startTime.Add(time.Second), rings[1], keychange.Rotate, transit.KeyData{Ring: lifecycle.Ring{Latest: i + 2}}, strconv.Itoa(i))
	}
	r := h.Report()
	if r.Keys.Changes.Omitted == 0 || !strings.Contains(string(render(t, r)), "the-export") {
		t.Errorf("got %d omitted changes, want some, but not the export", r.Keys.Changes.Omitted)
	}
}
