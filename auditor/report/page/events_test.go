package page_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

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

func TestLateRetriesAreToReview(t *testing.T) {
	late := replay("reuse", "phone", "a", 6)
	var many []audit.Record // more than are listed
	for i := range 450 {
		many = append(many, replay("reuse", fmt.Sprint("app", i%5), fmt.Sprint(i), 6))
	}

	for name, c := range map[string]struct {
		records []audit.Record
		class   string
		texts   []string
	}{
		"late retry":     {[]audit.Record{late}, "warn", []string{"1 session", "phone (1)", "theft can look the same"}},
		"recorded twice": {[]audit.Record{late, late}, "warn", []string{"1 session", "phone (1)"}},
		"many":           {many, "warn", []string{"450 sessions", "app0 (90)", "others (180)"}},
		"older token":    {[]audit.Record{replay("reuse", "phone", "a", 5)}, "bad", []string{"1 refresh token was reused"}},
		"both":           {[]audit.Record{late, replay("reuse", "phone", "a", 5)}, "bad", []string{"1 refresh token was reused", "1 session"}},
		"no generation":  {[]audit.Record{{Event: audit.EventRefresh, Kind: "reuse", Generation: 1}}, "bad", []string{"1 refresh token was reused"}},
		"another kind":   {[]audit.Record{replay("foreign_client", "phone", "a", 6)}, "bad", []string{"1 suspicious refresh"}},
		"grace":          {[]audit.Record{replay("grace", "phone", "a", 6)}, "", []string{"No alarms"}},
	} {
		t.Run(name, func(t *testing.T) { answers(t, reportWithRecords(c.records...))[other].want(t, c.class, c.texts...) })
	}

	if r := reportWithRecords(late); r.Summary.Reuse != 1 || !strings.Contains(string(render(t, r)), "Possible late retry: refresh reuse") {
		t.Errorf("got a reuse count of %d, want 1 and a row for the late retry", r.Summary.Reuse)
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
