package tokenlist_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/auditor/logscan"
	"signet/auditor/tokenlist"
	"signet/testutil"
	"signet/testutil/expect"
)

func minute(n int) time.Time { return time.Date(2026, 3, 1, 12, n, 0, 0, time.UTC) }

func newSource(t *testing.T) logscan.Source {
	t.Helper()
	r1, r2 := &recordstest.Chain{Replica: "r1"}, &recordstest.Chain{Replica: "r2"}
	// sign records a batch. Without outcomes, the replica dies before it records them.
	sign := func(c *recordstest.Chain, at int, outcomes []audit.Outcome, tokens ...audit.Record) {
		batch := c.Seq + 1
		for _, r := range tokens {
			r.Event, r.Batch = audit.EventToken, batch
			c.Add(minute(at), r)
		}
		if outcomes != nil {
			c.Add(minute(at), audit.Record{Event: audit.EventBatch, Batch: batch, Items: len(tokens), Outcomes: outcomes})
		}
	}

	type outcomes = []audit.Outcome
	r1.Add(minute(0), audit.Record{Event: audit.EventStart})
	r2.Add(minute(0), audit.Record{Event: audit.EventStart})
	sign(r1, 1, outcomes{audit.OutcomeDiscarded, audit.OutcomeIssued},
		audit.Record{JTI: "canceled"},
		audit.Record{JTI: "alice", ClientID: "login", Subject: `user:"älice"`, Audience: []string{"a", "https://api"}, Ring: "es", KeyVersion: 2})
	sign(r1, 2, outcomes{audit.OutcomeUnknown, audit.OutcomeUnknown}, audit.Record{JTI: "retried"}, audit.Record{JTI: "late"})
	sign(r1, 3, outcomes{audit.OutcomeIssued, audit.OutcomeIssued}, audit.Record{JTI: "retried"}, audit.Record{JTI: "late"})
	r1.Add(minute(4), audit.Record{Event: audit.EventUndelivered, JTI: "late", Reason: "invalid_grant"})
	r2.Add(minute(4), audit.Record{Event: audit.EventUndelivered, JTI: "alice"}) // not the replica that signed it
	sign(r2, 5, nil, audit.Record{JTI: "crashed"})
	return logscan.Source{Paths: []string{testutil.TempFile(t, "r1", r1.Text()), testutil.TempFile(t, "r2", r2.Text())}}
}

func TestList(t *testing.T) {
	source := newSource(t)

	for name, c := range map[string]struct {
		filter tokenlist.Filter
		period logscan.Span
		want   string
	}{
		"all":                 {want: "alice=issued retried=issued late=withheld(invalid_grant) crashed="},
		"period":              {period: logscan.Span{From: minute(3), To: minute(5)}, want: "retried=issued late=withheld(invalid_grant)"},
		"client":              {filter: tokenlist.Filter{Client: "login"}, want: "alice=issued"},
		"escaped subject":     {filter: tokenlist.Filter{Subject: `user:"älice"`}, want: "alice=issued"},
		"part of a subject":   {filter: tokenlist.Filter{Subject: "user:"}},
		"audience":            {filter: tokenlist.Filter{Audience: "https://api/"}, want: "alice=issued"},
		"ring":                {filter: tokenlist.Filter{Ring: "es"}, want: "alice=issued"},
		"key version":         {filter: tokenlist.Filter{KeyVersion: 2}, want: "alice=issued"},
		"jti":                 {filter: tokenlist.Filter{JTI: "alice"}, want: "alice=issued"},
		"jti of other client": {filter: tokenlist.Filter{JTI: "alice", Client: "orders"}},
		"jti, discarded":      {filter: tokenlist.Filter{JTI: "canceled"}, want: "canceled=discarded"},
		"jti, retried":        {filter: tokenlist.Filter{JTI: "retried"}, want: "retried=unknown retried=issued"},
		"jti, no outcome":     {filter: tokenlist.Filter{JTI: "crashed"}, want: "crashed="},
		"jti, undelivered after the period": {
			filter: tokenlist.Filter{JTI: "late"}, period: logscan.Span{To: minute(4)}, want: "late=unknown late=withheld(invalid_grant)",
		},
	} {
		t.Run(name, func(t *testing.T) {
			var got []string
			summary, err := tokenlist.List(t.Context(), source, c.filter, c.period, func(token *tokenlist.Token) {
				text := token.Record.JTI + "=" + string(token.Outcome)
				if token.Record.Reason != "" {
					text += "(" + token.Record.Reason + ")"
				}
				got = append(got, text)
			})
			if err != nil {
				t.Fatal(err)
			}

			expect.Equal(t, "tokens", strings.Join(got, " "), c.want)
			expect.Equal(t, "summary.Tokens", summary.Tokens, len(got))
			expect.Equal(t, "summary.Undelivered", summary.Undelivered, strings.Count(c.want, "withheld"))
			expect.Equal(t, "summary.Breaks", summary.Breaks, 0)
		})
	}
}

// The record that a token was undelivered may precede its outcome, or follow other tokens.
func TestUndeliveredTokensInLongList(t *testing.T) {
	const tokens, held = 10, 3
	defer tokenlist.SetMaxHeld(held)()
	chain := recordstest.Chain{Replica: "r1"}
	undelivered := func(i int) { chain.Add(minute(0), audit.Record{Event: audit.EventUndelivered, JTI: fmt.Sprint(i)}) }
	for i := range tokens {
		intent := chain.Add(minute(0), audit.Record{Event: audit.EventToken, Batch: chain.Seq + 1, JTI: fmt.Sprint(i)})
		if i == 1 {
			undelivered(i)
		}
		chain.Add(minute(0), audit.Record{Event: audit.EventBatch, Batch: intent.Batch, Items: 1, Outcome: audit.OutcomeIssued})
		if i == 6 {
			undelivered(i - held + 1)
		}
	}
	source := logscan.Source{Paths: []string{testutil.TempFile(t, "r1", chain.Text())}}

	var got []string
	_, err := tokenlist.List(t.Context(), source, tokenlist.Filter{}, logscan.Span{}, func(token *tokenlist.Token) {
		got = append(got, token.Record.JTI+strings.TrimPrefix(string(token.Outcome), "issued"))
	})
	if err != nil {
		t.Fatal(err)
	}

	expect.Equal(t, "tokens", strings.Join(got, " "), "0 1withheld 2 3 4withheld 5 6 7 8 9")
}
