package report_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"signet/audit"
	"signet/auditor/report"
	"signet/testutil/expect"
	"signet/vaultkeys"
)

func TestOnlyIssuedTokensAreCounted(t *testing.T) {
	j := newJournal(report.Config{})
	j.issue(baseTime, tokenRecord("a"), tokenRecord("b"))
	// Vault rejects this signing request, so the token is recorded again when it is
	// retried.
	rejectedBatch := j.addIntents(baseTime, tokenRecord("a"))
	j.addOutcome(baseTime, rejectedBatch, 1, audit.OutcomeDiscarded)
	j.issue(baseTime, tokenRecord("a"))
	mixedBatch := j.addIntents(baseTime, tokenRecord("c"), tokenRecord("d"), tokenRecord("e"))
	j.addOutcome(baseTime, mixedBatch, 3, audit.OutcomeIssued, audit.OutcomeUnknown, audit.OutcomeIssued)
	j.addIntents(baseTime, tokenRecord("without outcome"))
	r := j.Report()
	checkTotals(t, r, report.TokensByClient, map[string]uint64{"a": 2, "b": 1, "c": 1, "e": 1})
	checkTotals(t, r, report.IntentRecords, map[string]uint64{"issued": 5, "discarded": 1, "unknown": 1, report.NoOutcome: 1})
	s := r.Summary
	expect.Equal(t, "Tokens", s.Tokens, 5)
	expect.Equal(t, "IntentRecords", s.IntentRecords, 8)
	expect.Equal(t, "NoOutcome", s.NoOutcome, 1)
}

// The last token has no client, grant or audience, so it is counted under "(none)" in those
// dimensions.
func TestTokensByAllDimensions(t *testing.T) {
	j := newJournal(report.Config{})
	j.issue(baseTime,
		audit.Record{ClientID: "a", Grant: "issue", Audience: []string{"x", "y"}, Ring: "es", KeyVersion: 3},
		audit.Record{ClientID: "b", Grant: "refresh_token", Audience: []string{"x"}, Ring: "ed", KeyVersion: 1},
		audit.Record{Ring: "es", KeyVersion: 4})
	r := j.Report()
	for dimension, want := range map[string]map[string]uint64{
		report.TokensByClient:     {"a": 1, "b": 1, "(none)": 1},
		report.TokensByAudience:   {"x": 2, "y": 1, "(none)": 1},
		report.TokensByGrant:      {"issue": 1, "refresh_token": 1, "(none)": 1},
		report.TokensByRing:       {"es": 2, "ed": 1},
		report.TokensByKeyVersion: {"es v3": 1, "es v4": 1, "ed v1": 1},
	} {
		checkTotals(t, r, dimension, want)
	}
}

// This test covers most event types other than tokens, including canaries with every
// possible outcome.
func TestOtherEvents(t *testing.T) {
	j := newJournal(report.Config{})
	for _, r := range []audit.Record{
		{Event: audit.EventStart, Torn: 17},
		{Event: audit.EventRejected, ClientID: "a", Code: "invalid_scope"},
		{Event: audit.EventAuthenticationFailed, ClientID: "a", Code: "invalid_client", Count: 40},
		{Event: audit.EventAuthenticationFailed, ClientID: "a", Code: "invalid_client"},
		{Event: audit.EventRevoked, ClientID: "a", Subject: "user:b", Count: 3},
		{Event: audit.EventRevoked, ClientID: "a", SID: "s", Count: 1},
		{Event: audit.EventRevoked, ClientID: "a", JTI: "j"},
		{Event: audit.EventRevoked, Owner: "a", Count: 2},
		{Event: audit.EventRefresh, Kind: "reuse", ClientID: "a"},
		{Event: audit.EventRefresh, Kind: "tampered"},
		{Event: audit.EventRefresh, Kind: "rolled_back"},
		{Event: audit.EventRefresh, Kind: "foreign_client"},
		{Event: audit.EventRefresh, Kind: "grace"},
		{Event: audit.EventRefresh, Kind: "roll_forward"},
		{Event: audit.EventUndelivered, JTI: "j", Reason: "redis"},
		{Event: audit.EventLost, Count: 9},
		{Event: audit.EventRejected, Code: "invalid_scope", Count: 6},
		{Event: audit.EventKeys, Kind: vaultkeys.EventPublished, Ring: "es"},
		{Event: audit.EventKeys, Kind: vaultkeys.EventSigning, Ring: "es"},
		{Event: audit.EventKeys, Kind: vaultkeys.EventRetired, Ring: "es"},
		{Event: audit.EventKeys, Kind: "version_vanished", Ring: "es"},
		{Event: audit.EventClients, Kind: "refused", Reason: "line 4"},
		{Event: audit.EventStop},
	} {
		j.add(baseTime, r)
	}
	for _, outcome := range []audit.Outcome{audit.OutcomeIssued, audit.OutcomeUnknown, audit.OutcomeDiscarded} {
		batch := j.addIntents(baseTime, audit.Record{Event: audit.EventCanary})
		j.addOutcome(baseTime, batch, 1, outcome)
	}

	r := j.Report()
	s := r.Summary
	const (
		lost           = 9 // number of lost records
		failedCanaries = 2 // the "unknown" and "discarded" outcomes
		ringAlarms     = 1 // version_vanished
		alarms         = lost + failedCanaries + ringAlarms
	)
	want := report.Summary{
		Replicas: 1, Chain: report.ChainIntact, Reuse: 1, OtherSecurity: 3, Revocations: 4, Logouts: 3, Alarms: alarms, Rejected: 1 + 6,
		AuthenticationFailed: 40 + 1, Canaries: 3, CanariesFailed: failedCanaries, Keys: report.UnknownAge,
	}
	if s != want {
		t.Errorf("got  %+v\nwant %+v", s, want)
	}
	if want := s.Reuse + s.OtherSecurity + s.Revocations - s.Logouts + alarms; s.Events() != want {
		t.Errorf("got %d events needing review, want %d", s.Events(), want)
	}
	checkTotals(t, r, report.Revoked, map[string]uint64{"subject": 1, "session": 1, "token": 1, "client": 1})
	checkTotals(t, r, report.SessionsRevoked, map[string]uint64{"subject": 3, "session": 1, "client": 2})
	checkTotals(t, r, report.Processes, map[string]uint64{"started": 1, "torn": 1, "stopped": 1})
	checkTotals(t, r, report.Undelivered, map[string]uint64{"redis": 1})
	checkTotals(t, r, report.ClientsFile, map[string]uint64{"refused": 1})
	checkTotals(t, r, report.RingsSeen, map[string]uint64{"published": 1, "signing": 1, "retired": 1, "version_vanished": 1})
	// The list should contain 4 revocations, 4 refresh token security events, 1 undelivered
	// token, 1 lost-records event and 1 key ring alarm.
	if n := len(r.Events.Listed); n != 11 {
		t.Errorf("got %d listed events, want 11", n)
	}
}

// Two successive processes that write to standard output use the same batch number. The
// first process crashes before writing an outcome, and the outcome written by the second
// process must not be applied to the first one's token.
func TestBatchNumberReusedAfterRestart(t *testing.T) {
	j := newJournal(report.Config{})
	for process := range 2 {
		at := baseTime.Add(time.Duration(process) * hour)
		j.seq["signet-0"] = 0
		j.add(at, audit.Record{Event: audit.EventStart})
		j.addIntents(at, tokenRecord(fmt.Sprint("process ", process)))
	}
	const batch, items = 2, 1 // record 1 is the start record
	j.addOutcome(baseTime.Add(hour), batch, items, audit.OutcomeIssued)
	r := j.Report()
	checkTotals(t, r, report.TokensByClient, map[string]uint64{"process 1": 1})
	checkTotals(t, r, report.IntentRecords, map[string]uint64{"issued": 1, report.NoOutcome: 1})
}

// Even if the first intent record of a batch is missing from the input, the second intent
// record must be matched with the second outcome.
func TestPartialBatch(t *testing.T) {
	const batch, items = 4, 2 // the intent records have sequence numbers 4 and 5
	j := newJournal(report.Config{})
	second := tokenRecord("second")
	second.Event, second.Batch = audit.EventToken, batch
	j.seq["signet-0"] = batch
	j.add(baseTime, second)
	j.addOutcome(baseTime, batch, items, audit.OutcomeIssued, audit.OutcomeUnknown)
	checkTotals(t, j.Report(), report.IntentRecords, map[string]uint64{"unknown": 1})
}

// Only the events in hours 1 and 2 are counted, but the coverage section still includes all
// records.
func TestSinceAndUntil(t *testing.T) {
	j := newJournal(report.Config{Since: baseTime.Add(hour), Until: baseTime.Add(3 * hour)})
	for i := range 5 {
		at, name := baseTime.Add(time.Duration(i)*hour), fmt.Sprint("hour ", i)
		j.issue(at, tokenRecord(name))
		j.add(at, audit.Record{Event: audit.EventRejected, Code: name})
	}
	r := j.Report()
	checkTotals(t, r, report.TokensByClient, map[string]uint64{"hour 1": 1, "hour 2": 1})
	checkTotals(t, r, report.RejectedByCode, map[string]uint64{"hour 1": 1, "hour 2": 1})
	const perHour = 3 // an intent record, an outcome record and a rejection
	c := r.Coverage.Replicas[0]
	expect.Equal(t, "Records", c.Records, 5*perHour)
	expect.Equal(t, "From", c.From, baseTime)
	expect.Equal(t, "To", c.To, baseTime.Add(4*hour))
	if !r.From.Equal(baseTime.Add(hour)) || !r.To.Equal(baseTime.Add(3*hour)) {
		t.Errorf("got period %v to %v, want Since to Until", r.From, r.To)
	}
}

// There are seven clients, of which four are tracked individually and two are listed. The
// five unlisted clients must be aggregated in Others.
func TestOthers(t *testing.T) {
	tokens := []int{5, 4, 3, 2, 1, 1, 1} // number of tokens per client
	j := newJournal(report.Config{MaxListed: 2, MaxDistinct: 4})
	for client, n := range tokens {
		for range n {
			j.issue(baseTime, tokenRecord(fmt.Sprint("client-", client)))
		}
	}

	d := j.Report().Dimension(report.TokensByClient)
	if len(d.Values) != 2 {
		t.Fatalf("got %d values, want 2: %+v", len(d.Values), d.Values)
	}
	expect.Equal(t, "Values[0].Total", d.Values[0].Total, 5)
	expect.Equal(t, "Values[1].Total", d.Values[1].Total, 4)
	expect.Equal(t, "Total", d.Total, 17)

	const (
		trackedButUnlisted = 3 + 2     // tokens of the third and fourth clients
		untracked          = 1 + 1 + 1 // tokens of the last three clients
	)

	o := d.Others
	if o == nil {
		t.Fatal("Others is nil")
	}
	expect.Equal(t, "Values", o.Values, 2)
	expect.Equal(t, "Untracked", o.Untracked, untracked)
	expect.Equal(t, "Total", o.Total, trackedButUnlisted+untracked)
	if len(o.Periods) != 1 || o.Periods[0].Count != trackedButUnlisted+untracked {
		t.Errorf("got periods %+v, want one with a count of 8", o.Periods)
	}
}

// Long values that differ only in their last character must remain distinct after
// truncation.
func TestTruncatedValuesStayDistinct(t *testing.T) {
	j := newJournal(report.Config{})
	long := strings.Repeat("é", 5000) // two bytes per character
	j.issue(baseTime, tokenRecord(long+"1"), tokenRecord(long+"2"))
	values := j.Report().Dimension(report.TokensByClient).Values
	if len(values) != 2 {
		t.Fatalf("got values %+v, want 2", values)
	}
	v := values[0].Value
	if len(v) > 260 {
		t.Errorf("the value has %d bytes, want at most 260", len(v))
	}
	if want := "ééé"; !strings.HasPrefix(v, want) {
		t.Errorf("value = %q, want it to start with %q", v, want)
	}
	if want := "(10001 bytes"; !strings.Contains(v, want) {
		t.Errorf("value = %q, want it to contain %q", v, want)
	}
}

// Totals must remain correct when there are too many values to track individually.
func TestManyValues(t *testing.T) {
	const numRecords, maxDistinct = 100_000, 1000
	j := newJournal(report.Config{MaxDistinct: maxDistinct})
	for i := range numRecords {
		j.addIntents(baseTime, audit.Record{ClientID: fmt.Sprint(i), Ring: "es", KeyVersion: i})
	}
	if s := j.Report().Summary; s.IntentRecords != numRecords || s.NoOutcome != numRecords {
		t.Errorf("got %+v, want every intent record to be counted as having no outcome", s)
	}

	j = newJournal(report.Config{MaxDistinct: maxDistinct})
	for i := range numRecords {
		j.add(baseTime, audit.Record{Event: audit.EventAuthenticationFailed, ClientID: fmt.Sprint(i), Code: "invalid_client", Replica: fmt.Sprint("r", i%20_000)})
		j.add(baseTime, audit.Record{Event: audit.EventRefresh, Kind: "reuse", Replica: "r0"})
	}
	r := j.Report()
	if d := r.Dimension(report.AuthenticationFailedByClient); d.Total != numRecords || d.Others.Untracked != numRecords-maxDistinct {
		t.Errorf("got total %d and others %+v, want untracked values included", d.Total, d.Others)
	}
	if e := r.Events; len(e.Listed)+e.Omitted != numRecords || len(e.Listed) > 1000 {
		t.Errorf("got %d listed and %d omitted events", len(e.Listed), e.Omitted)
	}
}

// For any timestamps, record order and configuration, the per-period counts must sum to the
// totals, and the totals must match the input.
func TestCountsSumToTotals(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		unit := rapid.SampledFrom([]report.Unit{"", report.Hour, report.Day, report.Week}).Draw(t, "unit")
		j := newJournal(report.Config{Unit: unit, MaxListed: rapid.IntRange(1, 4).Draw(t, "listed"), MaxDistinct: rapid.IntRange(1, 6).Draw(t, "distinct")})
		span := rapid.SampledFrom([]time.Duration{hour, 3 * day, 90 * day, 1000 * day}).Draw(t, "span")

		var issued, rejected uint64
		for range rapid.IntRange(0, 60).Draw(t, "events") {
			at := baseTime.Add(time.Duration(rapid.Int64Range(-int64(span), int64(span)).Draw(t, "at")))
			if rapid.Bool().Draw(t, "token") {
				n := rapid.IntRange(1, 4).Draw(t, "n")
				all := make([]audit.Record, n)
				for i := range all {
					all[i] = tokenRecord(fmt.Sprint(rapid.IntRange(0, 9).Draw(t, "client")))
				}
				j.issue(at, all...)
				issued += uint64(n)
				continue
			}

			j.add(at, audit.Record{Event: audit.EventRejected, Code: fmt.Sprint(rapid.IntRange(0, 9).Draw(t, "code"))})
			rejected++
		}

		r := j.Report()
		for name, want := range map[string]uint64{report.TokensByClient: issued, report.TokensByAudience: issued, report.RejectedByCode: rejected} {
			checkSums(t, r, r.Dimension(name), want)
		}
		if unit != "" && r.Period != unit {
			t.Fatalf("period = %s, want %s", r.Period, unit)
		}
	})
}

// checkSums checks that d's periods are ordered and that its counts sum to want.
func checkSums(t *rapid.T, r *report.Report, d *report.Dimension, want uint64) {
	var grandTotal uint64
	checkValue := func(value string, total uint64, periods []report.Count) {
		var sum uint64
		for i, p := range periods {
			sum += p.Count
			if !r.Period.Floor(p.Start).Equal(p.Start) {
				t.Fatalf("%s of %s: %v is not the start of a period", value, d.Name, p.Start)
			}
			if i > 0 && !periods[i-1].Start.Before(p.Start) {
				t.Fatalf("%s of %s: period %v is out of order", value, d.Name, p.Start)
			}
		}

		if sum != total {
			t.Fatalf("%s of %s: periods sum to %d, want %d", value, d.Name, sum, total)
		}
		grandTotal += sum
	}

	for _, v := range d.Values {
		checkValue(v.Value, v.Total, v.Periods)
	}
	if o := d.Others; o != nil {
		checkValue("others", o.Total, o.Periods)
	}
	if grandTotal != want || d.Total != want {
		t.Fatalf("%s: values sum to %d and total is %d, want %d", d.Name, grandTotal, d.Total, want)
	}
}

func TestUnitBySpan(t *testing.T) {
	for _, c := range []struct {
		span time.Duration
		want report.Unit
	}{{0, report.Hour}, {72 * hour, report.Hour}, {73 * hour, report.Day}, {92 * day, report.Day}, {93 * day, report.Week}} {
		j := newJournal(report.Config{})
		j.issue(baseTime, tokenRecord("a"))
		j.issue(baseTime.Add(c.span), tokenRecord("a"))
		if r := j.Report(); r.Period != c.want {
			t.Errorf("span %v: period = %s, want %s", c.span, r.Period, c.want)
		}
		explicit := newJournal(report.Config{Since: baseTime, Until: baseTime.Add(c.span)}).Report()
		if explicit.Period != c.want {
			t.Errorf("--since and --until %v apart: period = %s, want %s", c.span, explicit.Period, c.want)
		}
	}
}

// March 2, 2026 is a Monday.
func TestFloor(t *testing.T) {
	for _, c := range []struct {
		unit     report.Unit
		at, want string
	}{
		{report.Week, "2026-03-02T00:00:00Z", "2026-03-02T00:00:00Z"},
		{report.Week, "2026-03-08T23:59:59Z", "2026-03-02T00:00:00Z"},
		{report.Week, "1969-12-28T23:59:59Z", "1969-12-22T00:00:00Z"},
		{report.Day, "1969-12-31T23:59:59Z", "1969-12-31T00:00:00Z"},
		{report.Hour, "2026-03-08T23:59:59+05:30", "2026-03-08T18:00:00Z"},
	} {
		at, err := time.Parse(time.RFC3339, c.at)
		if err != nil {
			t.Fatal(err)
		}
		if got := c.unit.Floor(at).Format(time.RFC3339); got != c.want {
			t.Errorf("%s.Floor(%s) = %s, want %s", c.unit, c.at, got, c.want)
		}
	}
}
