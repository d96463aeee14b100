package records_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/auditor/logscan"
	"signet/auditor/records"
	"signet/testutil"
)

// A chain builds the hash-chained records of one replica, with timestamps one second apart.
type chain struct {
	recordstest.Chain

	lastTime time.Time // time of the last record
}

func newChain(replica string) *chain {
	return &chain{Chain: recordstest.Chain{Replica: replica}, lastTime: time.Date(2026, 11, 27, 12, 0, 0, 0, time.UTC)}
}

func (c *chain) add(r audit.Record) {
	c.lastTime = c.lastTime.Add(time.Second)
	c.Add(c.lastTime, r)
}

func (c *chain) start() *chain { return c.startAfterTorn(0) }

// startAfterTorn adds the start record of a process that found a torn (partially written)
// record of the given size at the end of its file.
func (c *chain) startAfterTorn(size int) *chain {
	c.add(audit.Record{Event: audit.EventStart, Build: "test", Torn: size})
	return c
}

// recordsPerToken is the number of records written for each token: an intent record and an
// outcome record.
const recordsPerToken = 2

// addTokens adds the records for n tokens, each in a separate batch.
func (c *chain) addTokens(n int) *chain {
	for range n {
		batch := c.Seq + 1 // Seq of the batch's first record
		c.add(audit.Record{
			Event: audit.EventToken, Batch: batch, JTI: fmt.Sprint("jti-", batch), ClientID: "orders", Subject: "user:zoë", Ring: "signet-es256",
			KeyVersion: 1, Input: "aW5wdXQ=", Audience: []string{"https://a.example", "https://b.example"}, Expiry: 1795780000,
		})
		c.add(audit.Record{Event: audit.EventBatch, Batch: batch, Items: 1, Outcome: audit.OutcomeIssued, RequestID: "id"})
	}
	return c
}

func fiveTokens() *chain { return newChain("r1").start().addTokens(5) }

const fiveTokenRecords = 1 + 5*recordsPerToken

// newProcess simulates the restart of a process that writes its records to standard output.
// Such a restart begins a new chain.
func (c *chain) newProcess() *chain {
	c.Restart()
	return c
}

// take returns the lines added since the last call.
func (c *chain) take() []string {
	lines := c.Lines
	c.Lines = nil
	return lines
}

func joinLines(lines ...string) string { return strings.Join(lines, "\n") + "\n" }

type result struct {
	records  int
	problems []string // each formatted as "<kind> <file>:<line> <replica>/<seq>: <description>"
	summary  *records.Summary
}

// readTexts writes each of the given strings to a separate file, naming the files a, b and
// so on, and then reads the records in those files.
func readTexts(t *testing.T, contents ...string) result {
	t.Helper()
	dir := t.TempDir()
	var paths []string
	for i, content := range contents {
		path := filepath.Join(dir, string(rune('a'+i)))
		testutil.WriteFile(t, path, content)
		paths = append(paths, path)
	}
	var out result
	onProblem := func(p records.Problem) {
		out.problems = append(out.problems, fmt.Sprintf("%s %s:%d %s/%d: %s", p.Kind, filepath.Base(p.Location.File), p.Location.Line, p.Replica, p.Seq, p.Description))
	}
	var err error
	out.summary, err = records.Read(t.Context(), logscan.Source{Paths: paths}, onProblem, func(*records.Record) error {
		out.records++
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}
