package page_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/reconcile"
	"signet/auditor/report"
)

func reportWithRecords(all ...audit.Record) *report.Report {
	h := oneTokenHistory()
	for _, r := range all {
		h.add(startTime, "signet-0", r)
	}
	return reportWithVerdict(h, reconcile.Clean)
}

// replay returns a refresh token event of a session whose newest generation is 7.
func replay(kind, client, sid string, presented uint32) audit.Record {
	return audit.Record{Event: audit.EventRefresh, Kind: kind, ClientID: client, SID: sid, Generation: 7, Presented: presented}
}

func TestReuseIsToReview(t *testing.T) {
	late := replay("reuse", "phone", "a", 6)
	var many, manyOlder []audit.Record // more than are listed
	for i := range 450 {
		many = append(many, replay("reuse", fmt.Sprint("app", i%5), fmt.Sprint(i), 6))
		manyOlder = append(manyOlder, replay("reuse", "phone", fmt.Sprint(i), 5))
	}

	for name, c := range map[string]struct {
		records []audit.Record
		class   string
		texts   []string
	}{
		"late retry":     {[]audit.Record{late}, "warn", []string{"1 session", "phone (1)", "theft can look the same"}},
		"recorded twice": {[]audit.Record{late, late}, "warn", []string{"1 session", "phone (1)"}},
		"many":           {many, "warn", []string{"450 sessions", "app0 (90)", "others (180)"}},
		"older token":    {[]audit.Record{replay("reuse", "phone", "a", 5)}, "warn", []string{"1 refresh token was reused"}},
		"many older":     {manyOlder, "warn", []string{"450 refresh tokens were reused"}},
		"both":           {[]audit.Record{late, replay("reuse", "phone", "a", 5)}, "warn", []string{"1 refresh token was reused", "1 session"}},
		"no generation":  {[]audit.Record{{Event: audit.EventRefresh, Kind: "reuse", Generation: 1}}, "warn", []string{"1 refresh token was reused"}},
		"another kind":   {[]audit.Record{replay("foreign_client", "phone", "a", 6)}, "bad", []string{"1 suspicious refresh"}},
		"grace":          {[]audit.Record{replay("grace", "phone", "a", 6)}, "", []string{"No alarms"}},
	} {
		t.Run(name, func(t *testing.T) { answers(t, reportWithRecords(c.records...))[other].want(t, c.class, c.texts...) })
	}

	if r := reportWithRecords(late); r.Summary.Reuse != 1 || !strings.Contains(string(render(t, r)), "Possible late retry: refresh reuse") {
		t.Errorf("got a reuse count of %d, want 1 and a row for the late retry", r.Summary.Reuse)
	}
}

func TestReuseNeedsActionIfSessionSurvives(t *testing.T) {
	const survived, reused = "1 refresh token was reused without ending its session", "2 refresh tokens were reused"
	for name, c := range map[string]struct {
		sid         string
		after       time.Duration
		outcome     audit.Outcome
		undelivered bool
		class, text string
	}{
		"later token":     {sid: "a", after: time.Minute, outcome: audit.OutcomeIssued, class: "bad", text: survived + "; 1 refresh token was reused"},
		"in flight":       {sid: "a", after: margin, outcome: audit.OutcomeIssued, class: "warn", text: reused},
		"another session": {sid: "c", after: time.Minute, outcome: audit.OutcomeIssued, class: "warn", text: reused},
		"discarded":       {sid: "a", after: time.Minute, outcome: audit.OutcomeDiscarded, class: "warn", text: reused},
		"undelivered":     {sid: "a", after: time.Minute, outcome: audit.OutcomeIssued, undelivered: true, class: "warn", text: reused},
	} {
		t.Run(name, func(t *testing.T) {
			h := oneTokenHistory()
			h.add(startTime, "signet-0", replay("reuse", "phone", "a", 5))
			h.add(startTime, "signet-0", replay("reuse", "phone", "b", 5))
			for _, jti := range []string{"first", "second"} {
				h.sign(startTime.Add(c.after), "signet-0", audit.Record{Event: audit.EventToken, JTI: jti, SID: c.sid}, c.outcome)
				if c.undelivered {
					h.add(startTime.Add(c.after), "signet-0", audit.Record{Event: audit.EventUndelivered, JTI: jti, SID: c.sid})
				}
			}

			answers(t, h.Report())[other].want(t, c.class, c.text)
		})
	}
}

func TestRevocationRowsGiveOnlyRecordedCounts(t *testing.T) {
	const command, revoke = audit.EventCommand, audit.SessionsRevoke
	for name, c := range map[string]struct {
		record audit.Record
		want   string
	}{
		"mistyped subject": {audit.Record{Event: command, Kind: revoke, Subject: "bob"}, "0 sessions were counted"},
		"subject":          {audit.Record{Event: command, Kind: revoke, Subject: "user:bob", Count: 1}, "1 session was counted"},
		"client, by API":   {audit.Record{Event: audit.EventRevoked, Kind: "sessions", Owner: "login", Count: 3}, "3 sessions were counted"},
		"not confirmed":    {audit.Record{Event: command, Kind: revoke, Subject: "bob", Reason: "no Redis"}, ""},
		"one session":      {audit.Record{Event: command, Kind: revoke, SID: "a"}, ""},
		"from records":     {audit.Record{Event: command, Kind: revoke}, ""},
		"undelivered":      {audit.Record{Event: audit.EventUndelivered, Subject: "bob"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			if got := regexp.MustCompile(`\d+ sessions? \w+ counted`).Find(render(t, reportWithRecords(c.record))); string(got) != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestLogoutsAreCountedAsRequests(t *testing.T) {
	logout := audit.Record{Event: audit.EventRevoked, Kind: "sessions", Subject: "user:ann"}
	answers(t, reportWithRecords(logout, logout))[revoked].want(t, "", "Logout requests: 0 for one session, 0 for one token, and 2 for all sessions of a user.")
}

func TestFingerprintIsExplained(t *testing.T) {
	if page := string(render(t, reportWithFindings(t))); !strings.Contains(page, "A fingerprint is a checksum") {
		t.Error("the page shows fingerprints without saying what they are")
	}
}
