package tokenlist_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/auditor/logscan"
	"signet/auditor/tokenlist"
	"signet/testutil"
	"signet/testutil/expect"
)

func TestGroups(t *testing.T) {
	groups := tokenlist.Groups{}
	for _, token := range []struct {
		name   string
		minute int
	}{{"b", 1}, {"most", 4}, {"most", 6}, {"a", 3}, {"most", 2}} { // a token without an outcome comes late
		groups.Add(token.name, &tokenlist.Token{Record: audit.Record{Time: minute(token.minute)}})
	}

	expect.Equal(t, "groups", groups.Sorted(), []*tokenlist.Group{
		{Name: "most", Tokens: 3, Span: logscan.Span{From: minute(2), To: minute(6)}},
		{Name: "a", Tokens: 1, Span: logscan.Span{From: minute(3), To: minute(3)}},
		{Name: "b", Tokens: 1, Span: logscan.Span{From: minute(1), To: minute(1)}},
	})
}

func reachableBytes() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// bytesForGroups returns the memory that the groups and the summary retain for the given numbers of
// tokens and subjects.
func bytesForGroups(t *testing.T, tokens, subjects int) int {
	t.Helper()
	chain := recordstest.Chain{Replica: "r1"}
	chain.Add(minute(0), audit.Record{Event: audit.EventStart})
	for i := range tokens {
		at, batch := minute(0).Add(time.Duration(i)*time.Second), chain.Seq+1
		chain.Add(at, audit.Record{Event: audit.EventToken, Batch: batch, JTI: fmt.Sprint(i), Subject: fmt.Sprint("user:", i%subjects)})
		chain.Add(at, audit.Record{Event: audit.EventBatch, Batch: batch, Items: 1, Outcome: audit.OutcomeIssued})
	}
	source := logscan.Source{Paths: []string{testutil.TempFile(t, "r1", chain.Text())}}
	chain.Lines = nil

	before, groups := reachableBytes(), tokenlist.Groups{}
	summary, err := tokenlist.List(t.Context(), source, tokenlist.Filter{}, logscan.Span{}, func(token *tokenlist.Token) {
		groups.Add(token.Record.Subject, token)
	})
	after := reachableBytes()
	if err != nil {
		t.Fatal(err)
	}

	expect.Equal(t, "tokens", summary.Tokens, tokens)
	expect.Equal(t, "groups", len(groups), subjects)
	return after - before
}

// This test is not parallel, because it measures the whole heap.
func TestGroupsGrowOnlyWithRows(t *testing.T) {
	const few, more = 1000, 10_000
	base := bytesForGroups(t, few, few)

	perToken := (bytesForGroups(t, few+more, few) - base) / more
	perRow := (bytesForGroups(t, few+more, few+more) - base) / more

	t.Logf("%d bytes for each token, and %d for each row", perToken, perRow)
	if perToken > 7 { // less than a pointer
		t.Errorf("got %d bytes for each token, want none", perToken)
	}
	if perRow > 250 {
		t.Errorf("got %d bytes for each row, want at most 250", perRow)
	}
}
