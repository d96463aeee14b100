package page_test

import (
	"fmt"
	"html"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/logscan"
	"signet/auditor/reconcile"
	"signet/auditor/report"
	"signet/testutil/doctest"
)

// The positions of the answers on the first page.
const (
	period = iota
	signatures
	integrity
	custody
	rotation
	recipients
	access
	revoked
	other
)

type answer struct{ class, text string }

var (
	answerPattern = regexp.MustCompile(`</dt><dd><span class="value (\w*)">(.*)</dd>`)
	tagPattern    = regexp.MustCompile(`<[^>]*>`)
)

func answers(t *testing.T, r *report.Report) (all []answer) {
	t.Helper()
	for _, match := range answerPattern.FindAllStringSubmatch(string(render(t, r)), -1) {
		all = append(all, answer{match[1], html.UnescapeString(tagPattern.ReplaceAllString(match[2], ""))})
	}
	if len(all) != 9 {
		t.Fatalf("got %d answers, want 9: %q", len(all), all)
	}
	return all
}

func (a answer) want(t *testing.T, class string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if a.class != class || !strings.Contains(a.text, text) {
			t.Errorf("got %q, want class %q and %q", a, class, text)
		}
	}
}

func cleanReport() *report.Report { return reportWithVerdict(oneTokenHistory(), reconcile.Clean) }

func clientsRecord(fingerprint uint32, changed string) audit.Record {
	r := audit.Record{Event: audit.EventClients, Kind: "loaded", Digest: strings.Repeat(fmt.Sprint(fingerprint), 4), Fingerprint: fingerprint}
	r.Reason = "clients changed: " + changed // as before 0.22.0
	return r
}

// Only the latest 200 events and interruptions are listed, and the longest one comes first.
func TestAnswersCountUnlistedEvents(t *testing.T) {
	const n = 450
	h, canary := oneTokenHistory(), audit.Record{Event: audit.EventCanary}
	for _, second := range []int{1, 41} {
		h.sign(startTime.Add(time.Duration(second)*time.Second), "signet-0", canary, audit.OutcomeUnknown)
	}

	for i := range n {
		at := startTime.Add(time.Duration(1+i) * 5 * time.Minute)
		h.sign(at, "signet-0", canary, audit.OutcomeUnknown)
		h.sign(at.Add(time.Second), "signet-1", canary, audit.OutcomeUnknown)
		h.add(at, "signet-0", audit.Record{Event: audit.EventRevoked, SID: "s", Reason: "not confirmed"})
		h.add(at, "signet-0.commands", audit.Record{Event: audit.EventCommand, Kind: "sessions revoke", Subject: "a", Reason: "no Redis"})
		h.add(at, "signet-0.commands", audit.Record{Event: audit.EventCommand, Kind: "keys rotate", Reason: "denied"})
		h.add(at, "signet-0.commands", audit.Record{Event: audit.EventCommand, Kind: "keys rotate"})
	}

	r := reportWithVerdict(h, reconcile.Clean)
	r.Comparison.NumAccepted, r.Comparison.Accepted = 7, make([]reconcile.Row, 1)
	r.Comparison.Actions = reconcile.Actions{Listed: make([]reconcile.Action, 2), Omitted: 1000, Changes: 1002}
	got := answers(t, r)
	got[signatures].want(t, "warn", "Not proven")
	got[access].want(t, "", "1,002 changes")
	got[revoked].want(t, "warn", "900 revocations were not confirmed")

	got[other].want(t, "warn", "451 interruptions", "about 41s", "900 failed operator commands")
	if len(r.Interruptions.Listed) != 200 || !strings.Contains(string(render(t, r)), "7 findings were accepted") {
		t.Errorf("got %d listed interruptions, want 200, and 7 accepted findings in the verdict", len(r.Interruptions.Listed))
	}
}

func TestNoYesBeyondEvidence(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*report.Report)
		want   map[int]string // the start of each answer that must not be green
	}{
		"complete": {change: func(*report.Report) {}},
		"records end early": {
			func(r *report.Report) { r.Comparison.To = r.To.Add(hour) },
			map[int]string{signatures: "Not proven", custody: "Yes, as far as", rotation: "Yes, as far as"},
		},
		"log starts seconds late": {
			func(r *report.Report) { r.Comparison.NotCovered = 1 },
			map[int]string{signatures: "Not proven", custody: "Yes, as far as", rotation: "Yes, as far as"},
		},
		"log lacks signatures": {
			func(r *report.Report) {
				r.Comparison = reportWithKinds(reconcile.UnsignedRecord, reconcile.UnsignedRecord).Comparison
			},
			map[int]string{signatures: "No: 2 recorded signatures are missing", custody: "Yes, as far as", rotation: "Yes, as far as"},
		},
		"hashed":            {change: func(r *report.Report) { r.Comparison.Hashed = true }},
		"unchecked anchors": {func(r *report.Report) { r.Comparison.NoAnchorChecked = true }, map[int]string{signatures: "Yes, as far as"}},
		"accepted":          {func(r *report.Report) { r.Comparison.NumAccepted = 2 }, map[int]string{signatures: "Apart from 2 accepted"}},
		"unknown token": {
			func(r *report.Report) { r.Comparison = reportWithKinds(reconcile.UnknownToken).Comparison },
			map[int]string{signatures: "No: 1 token in API logs", custody: "A key may exist"},
		},
		"export with a false date": {
			func(r *report.Report) { r.Comparison = reportWithKinds(reconcile.Export).Comparison },
			map[int]string{signatures: "No mismatch", custody: "A key may exist"},
		},
	} {
		r := cleanReport()
		c.change(r)

		got := answers(t, r)
		for _, i := range []int{signatures, custody, rotation} {
			if start, qualified := c.want[i]; qualified == (got[i].class == "good") || !strings.HasPrefix(got[i].text, start) {
				t.Errorf("%s: got %q, want %q, and green only if that is empty", name, got[i], start)
			}
		}
	}
}

func TestNoYesOrZeroWithoutRecords(t *testing.T) {
	r := cleanReport()
	r.Summary.Chain, r.Summary.Tokens = report.ChainNone, 0
	for _, a := range answers(t, r) {
		if regexp.MustCompile(`Yes|All keys|\b0\b`).MatchString(a.text) || a.class == "good" {
			t.Errorf("got %q for a period without records", a)
		}
	}
}

func TestCommandRecordsDoNotCoverPeriod(t *testing.T) {
	r := cleanReport()
	r.Coverage.Replicas[0].Span = logscan.Span{From: r.To.Add(hour), To: r.To.Add(2 * hour)}
	r.Coverage.Replicas = append(r.Coverage.Replicas, report.Replica{Name: "signet-0.commands", Span: logscan.Span{From: r.From, To: r.To}})
	for _, a := range answers(t, r)[custody:] {
		a.want(t, "", "No records for this period")
	}
}

func TestAPILogs(t *testing.T) {
	r := cleanReport()
	answers(t, r)[custody].want(t, "good", "No tokens in API logs were checked")
	r.Comparison.Seen = 1200
	answers(t, r)[custody].want(t, "good", "1,200 token uses")
}

func TestAccessAnswer(t *testing.T) {
	h := oneTokenHistory()
	for i, r := range []audit.Record{
		{Event: audit.EventStart}, clientsRecord(1, ""), clientsRecord(2, "added a, b, c, d, e; removed old"), {Event: audit.EventStart}, clientsRecord(1, ""),
	} {
		for _, replica := range []string{"signet-0", "signet-1"} {
			h.add(startTime.Add(time.Duration(i)*10*time.Second), replica, r)
		}
	}
	r := reportWithVerdict(h, reconcile.Clean)
	answers(t, r)[access].want(t, "", "Added the clients “a”, “b”, “c” and 2 more; removed the client “old”; 1 unnamed change",
		"only the file's hash is known", "no configuration from before")
	_, row, _ := strings.Cut(html.UnescapeString(string(render(t, r))), "Clients changed; only the file's hash is known")
	if row, _, _ = strings.Cut(row, "\n"); !strings.Contains(row, "File SHA-256 d75d75") {
		t.Errorf("got the row %q for the restart, want the file's hash", row)
	}
}

func TestRejectedEditIsNotDenied(t *testing.T) {
	h := oneTokenHistory()
	h.add(startTime, "signet-0", audit.Record{Event: audit.EventClients, Kind: "refused"})
	if got := answers(t, reportWithVerdict(h, reconcile.Clean))[access]; !strings.HasPrefix(got.text, "A clients file was wholly or partly rejected") {
		t.Errorf("got %q, want the rejection as the answer", got)
	}
}

// The records omit responses with the status 503 or 429.
func TestCountsNameWhatTheyCount(t *testing.T) {
	answers(t, cleanReport())[other].want(t, "", "0 invalid or forbidden requests", "Outages and rate limits are not counted")
}

// Both are red, but only a finding is filled with the color.
func TestAlarmDoesNotLookLikeForgery(t *testing.T) {
	h := oneTokenHistory()
	h.add(startTime, "signet-0", audit.Record{Event: audit.EventRefresh, Kind: "tampered"})
	alarm, forgery := reportWithVerdict(h, reconcile.Clean), reportWithKinds(reconcile.UndeclaredSignature)
	for r, forged := range map[*report.Report]bool{alarm: false, forgery: true} {
		page := string(render(t, r))
		if strings.Contains(page, `<header class="urgent">`) != forged || strings.Contains(page, "records agree") == forged {
			t.Errorf("forged = %t: got the verdict %s", forged, verdictPattern.FindString(page))
		}
	}
}

func TestPlotIsInTokenSection(t *testing.T) {
	page := string(render(t, monthHistory(t).Report()))
	_, section, _ := strings.Cut(page, `<h2 id="tokens">`)
	if section, _, _ = strings.Cut(section, "</section>"); !strings.Contains(section, ">Tokens per day</text>") {
		t.Error("the section on tokens has no plot of tokens per day")
	}
}

// hostileReport returns a report that has text in every field that a client, a user or an
// operator controls.
func hostileReport(text string) *report.Report {
	h := oneTokenHistory()
	h.sign(startTime, text, audit.Record{Event: audit.EventToken, ClientID: text, Grant: text, Audience: []string{text}, Ring: text, KeyVersion: 1}, audit.OutcomeIssued)
	h.sign(startTime, text, audit.Record{Event: audit.EventCanary}, audit.OutcomeUnknown)
	h.add(startTime, text, clientsRecord(1, ""))
	h.add(startTime, text, clientsRecord(2, "added "+text))
	for _, event := range []audit.Event{audit.EventRevoked, audit.EventCommand, audit.EventKeys, audit.EventUndelivered, audit.EventRejected, audit.EventAuthenticationFailed} {
		h.add(startTime, text, audit.Record{
			Event: event, Kind: text, Code: text, ClientID: text, Subject: text, Owner: text, SID: text, User: text, DisplayName: text, Reason: text, Flags: []string{"--reason=" + text},
		})
	}
	r := reportWithVerdict(h, reconcile.Found)
	rows := []reconcile.Row{
		{Kind: reconcile.UndeclaredSignature, Actor: text, Address: text, Request: text, RequestID: text, Description: text, Command: text, Reason: text, AcceptedBy: text},
		{Kind: reconcile.OtherLogin, Description: text},
	}
	c := &r.Comparison
	c.Findings, c.TimelineByActor, c.AcceptedByActor = map[reconcile.Kind]int{reconcile.UndeclaredSignature: 1, reconcile.OtherLogin: 1}, rows, rows
	c.SilentAncestors, c.Notes = slices.Repeat([]string{text}, 40), []string{text} // too many to fit, whatever the text
	r.Keys.Revoked = []report.RevokedKey{{Ring: text, KID: text, User: text, Actor: text, StatedReason: text}}
	r.Keys.Origins = []report.Origin{{Key: text, From: report.Import, Exposures: []string{"was imported"}}}
	r.Sources = report.Sources{Issuer: text, Command: text, Files: []report.SourceFile{{File: text}}}
	return r
}

func TestHostileTextInEveryField(t *testing.T) {
	for _, text := range append([]string{`</bdi></dd></dl><p class="card verdict good">No open findings`, "a\nb"}, hostileNames...) {
		page := render(t, hostileReport(text))
		checkInert(t, page)
		// Wide characters stay, because they decide how much fits under an answer.
		plain := render(t, hostileReport(regexp.MustCompile(`[^ \pL]`).ReplaceAllString(text, "x")))
		if got, want := len(tagPattern.FindAll(page, -1)), len(tagPattern.FindAll(plain, -1)); got != want {
			t.Errorf("%q: got %d tags, want %d as with plain text", text, got, want)
		}
	}
}

func TestBatchesWithoutHeadsKeepTheColor(t *testing.T) {
	r := cleanReport()
	r.Comparison.Batches, r.Comparison.WithoutHead = 1200, 1200
	answers(t, r)[signatures].want(t, "good", "Yes")
	answers(t, r)[integrity].want(t, "", "weaker check", "0 of 1,200")
}

func TestIntegrityAnswer(t *testing.T) {
	accepted, unchecked := cleanReport(), cleanReport()
	accepted.Comparison.NumAccepted, unchecked.Comparison.NoAnchorChecked = 1, true
	for r, want := range map[*report.Report]answer{
		cleanReport():                                  {"good", "Yes"},
		accepted:                                       {"", "Not proven"},
		unchecked:                                      {"warn", "Not proven"},
		reportWithKinds(reconcile.BrokenChain):         {"bad", "No:"},
		reportWithKinds(reconcile.BrokenAnchor):        {"bad", "No:"},
		reportWithKinds(reconcile.BadRecord):           {"", "Not proven"},
		reportWithKinds(reconcile.UndeclaredSignature): {"", "Not proven"},
		reportWithKinds(reconcile.NotEvaluated):        {"", "Not proven"},
	} {
		r.Comparison.Batches, r.Comparison.VerifiedByHead = 3, 3
		answers(t, r)[integrity].want(t, want.class, want.text, "3 of 3")
	}
}

func TestAccessAnswerPointsToManual(t *testing.T) {
	const title = "List changes to access"
	doctest.Read(t, "docs/audit/using.md").Section(t, title)
	r := cleanReport()
	r.Access.Unnamed = 1
	answers(t, r)[access].want(t, "", "“"+title+"”")
}
