package page_test

import (
	"bytes"
	"strings"
	"testing"

	"signet/auditor/keychange"
	"signet/auditor/logmerge"
	"signet/auditor/logscan"
	"signet/auditor/reconcile"
	"signet/auditor/records"
	"signet/auditor/report"
	reportpage "signet/auditor/report/page"
	"signet/auditor/vaultlog"
	"signet/testutil/browsertest"
	"signet/testutil/realtest"
)

var chainBreak = records.Problem{Replica: "signet-0", Location: logscan.Location{File: "records.jsonl", Line: 41}, Description: "record seq 40 was changed"}

func TestLongPageInBrowser(t *testing.T) {
	realtest.Long(t)
	brokenHistory := monthHistory(t)
	brokenHistory.Problem(chainBreak)
	for _, p := range []browsertest.Page{
		{Name: "month", HTML: render(t, monthHistory(t).Report()), Plots: 1},
		{Name: "broken", HTML: render(t, brokenHistory.Report()), Plots: 1},
		{Name: "findings", HTML: render(t, reportWithFindings(t))},
		{Name: "revoked", HTML: render(t, revocationReport())},
		{Name: "hostile", HTML: render(t, hostileReport(strings.Join(hostileNames, "")))},
		{Name: "small", HTML: render(t, smallReport(t))},
		{Name: "empty", HTML: render(t, newHistory(startTime).Report())},
	} {
		t.Run(p.Name, func(t *testing.T) { browsertest.Check(t, p) }) // a browser's time is limited
	}
}

// reportWithFindings returns a report in which a key was backed up. The report counts ten
// findings and lists two of them.
func reportWithFindings(t *testing.T) *report.Report {
	t.Helper()
	const key, requestID = "signet-es256", "8d5b3a52-2f7e-4a35-9d51-d8ab3c1f5a11"
	mallory := vaultlog.Principal{DisplayName: "userpass-mallory", Role: hostileNames[0], EntityID: "0b5f4c1e-6a44-4f0f-9a9c-4e4b7e3a2d10", RemoteAddress: "10.0.0.9"}
	r := smallReport(t)
	r.Keys.Changes.Listed = append(r.Keys.Changes.Listed, report.Change{Time: startTime, Key: key, Kind: keychange.BackedUp, Principal: mallory, RequestID: requestID})
	r.Keys.Origins = []report.Origin{{Key: key, From: report.CreatedInVault, Exposures: []string{"was backed up"}}}
	findings := []reconcile.Finding{
		{Kind: reconcile.Backup, Time: startTime, Key: key, Principal: mallory, RequestID: requestID, Description: "a key was backed up with all its versions"},
		{Kind: reconcile.UndeclaredSignature, Time: startTime.Add(hour), Key: key, Principal: vaultlog.Principal{Role: "signet-issuer"}, Count: 9, Description: hostileNames[0]},
	}

	r.Comparison = report.Comparison{
		Verdict: string(reconcile.Found), Unrecorded: 1, Findings: map[reconcile.Kind]int{"backup": 1, "undeclared_signature": 9}, From: startTime, To: startTime.Add(hour),
		Timeline: reconcile.Timeline(findings), TimelineByActor: reconcile.TimelineByActor(findings), Listed: findings,
		Notes: []string{"summary of the actions"},
		Actions: reconcile.Actions{Notes: []string{"summary of the actions"}, Listed: []reconcile.Action{
			{Time: startTime, Principal: vaultlog.Principal{DisplayName: "token", Accessor: "hmac-sha256:017d62543c6d", RemoteAddress: "10.0.0.9"}, Description: "created a SecretID for signet-issuer", RequestID: "1d5b3a52"},
			{Time: startTime, Principal: mallory, Description: "changed the policy " + hostileNames[1], RequestID: "2d5b3a52"},
		}},
	}

	r.ClientsChanges.Listed = []report.ClientsChange{
		{Time: startTime, Last: startTime.Add(hour), Replicas: []string{"signet-0", hostileNames[1]}, From: new(uint32(3141592653)), To: 2718281828, Loaded: []string{strings.Repeat("a1", 32)}, Clients: 3},
		{Time: startTime, Last: startTime, Replicas: []string{"signet-2"}, To: 2718281828, Rejected: []string{strings.Repeat("b2", 32)}, Clients: 3},
	}
	r.Events.Listed = append(r.Events.Listed, report.Event{Time: startTime, Kind: "signet sessions revoke", User: "ada", Reason: "no Redis", StatedReason: "<INC-7>"})
	return r
}

func TestPageShowsRulesAndAcceptedFindings(t *testing.T) {
	r := reportWithFindings(t)
	r.Rules = logmerge.Rules{Signet: "0.6.0", Config: &logmerge.File{File: "signet.yaml", SHA256: "00fe"}, Accepted: &logmerge.File{File: "accepted.txt", SHA256: "00fd"}}
	r.Comparison.Accepted = []reconcile.Row{{Kind: reconcile.Restore, First: startTime, Last: startTime, Count: 1, Identity: "root", Description: "a key was restored", Reason: "<planned migration>", AcceptedBy: "Ada"}}
	r.Comparison.AcceptedByActor = r.Comparison.Accepted
	r.Sources.Command = "signet audit report --since=yesterday"
	r.Comparison.Notes = []string{"only records from app1 were read"}
	page := string(render(t, r))
	for _, want := range []string{"0.6.0", "signet.yaml", "00fe", "accepted.txt", "00fd", "A key was restored", "&lt;planned migration&gt;", "Accepted by: Ada", "--since=yesterday", "only records from app1 were read"} {
		if !strings.Contains(page, want) {
			t.Errorf("page does not contain %q", want)
		}
	}
}

func TestFindingsOrder(t *testing.T) {
	page := string(render(t, reportWithFindings(t)))
	for _, want := range []string{
		"a key may exist outside Vault", "Open findings", "userpass-mallory", "signet-issuer", "the records of all replicas", "backed up",
		"created a SecretID", "a manually created Vault token (accessor 017d6254) from 10.0.0.9", "1d5b3a52", `changed the policy pay\u202e`,
		`signet-0, pay\u202e`, "a1a1", "3141592653 to 2718281828", "Rejected file b2b2", "no earlier record",
		"Command failed: signet sessions revoke", "no Redis", "&lt;INC-7&gt;", "Method and limitations",
	} {
		index := strings.Index(page, want)
		if index < 0 {
			t.Fatalf("%q is missing or out of order", want)
		}
		page = page[index:]
	}
}

// The table of actions replaces their notes, unless it is incomplete.
func TestActionNotes(t *testing.T) {
	for omitted, want := range []bool{false, true} {
		r := reportWithFindings(t)
		r.Comparison.Actions.Omitted = omitted
		if got := bytes.Contains(render(t, r), []byte("summary of the actions")); got != want {
			t.Errorf("%d omitted: note shown = %t, want %t", omitted, got, want)
		}
	}
}

func render(t *testing.T, r *report.Report) []byte {
	t.Helper()
	var out bytes.Buffer
	if err := reportpage.Write(&out, r); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}
