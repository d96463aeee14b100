package records_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/logscan"
	"signet/auditor/records"
	"signet/testutil"
	"signet/testutil/expect"
)

func fullRecord() audit.Record {
	return audit.Record{
		V: 1, Seq: 12, Time: time.Date(2028, 2, 29, 23, 59, 59, 123456000, time.UTC), Replica: "r", Event: audit.EventToken, Batch: 11, JTI: "j", Grant: "issue",
		SID: "s", Generation: 4294967295, ClientID: "c", Auth: "basic", Subject: "zoë", Audience: []string{"a", "b"}, Scope: "x y", IssuedAt: 1, Expiry: 1795780000,
		Ring: "ring", KID: "k", KeyVersion: 3, Input: "aW4=", Remote: "::1", TraceID: "t", RequestID: "id", Items: 5, Outcome: audit.OutcomeIssued,
		Outcomes: []audit.Outcome{audit.OutcomeIssued, audit.OutcomeDiscarded}, Kind: "kind", Endpoint: "e", Code: "c", Reason: "r", Owner: "o",
		Presented: 7, Count: 8, Digest: "d", Build: "b", Torn: 9, Prev: strings.Repeat("A", 43),
	}
}

// compareWithEncodingJSON reads the records in text and compares each one with the result
// of decoding it with encoding/json. It returns the number of records read.
func compareWithEncodingJSON(t *testing.T, text []byte) (n int) {
	t.Helper()
	source := logscan.Source{Paths: []string{logscan.Stdin}, Stdin: bytes.NewReader(text)}

	_, err := records.Read(t.Context(), source, nil, func(r *records.Record) error {
		n++
		want, err := r.Full()
		canonical := err == nil && bytes.Equal(want.Append(nil), r.Text)
		if !canonical {
			return nil // the decoders may differ: encoding/json matches names case-insensitively
		}

		expect.Equal(t, "Seq", r.Seq, want.Seq)
		expect.Equal(t, "Batch", r.Batch, want.Batch)
		expect.Equal(t, "Time", r.Time, want.Time)
		expect.Equal(t, "KeyVersion", r.KeyVersion, want.KeyVersion)
		expect.Equal(t, "Torn", r.Torn, want.Torn)
		expect.Equal(t, "Replica", string(r.Replica), want.Replica)
		expect.Equal(t, "JTI", string(r.JTI), want.JTI)
		expect.Equal(t, "ClientID", string(r.ClientID), want.ClientID)
		expect.Equal(t, "Ring", string(r.Ring), want.Ring)
		expect.Equal(t, "Input", string(r.Input), want.Input)
		expect.Equal(t, "RequestID", string(r.RequestID), want.RequestID)
		expect.Equal(t, "Event", r.Event, want.Event)
		expect.Equal(t, "Outcome", r.Outcome, want.Outcome)
		expect.Equal(t, "Prev", string(r.Prev), want.Prev)
		if !slices.Equal(r.Outcomes, want.Outcomes) {
			t.Errorf("Outcomes = %v, want %v", r.Outcomes, want.Outcomes)
		}

		if t.Failed() {
			t.Logf("after the record %s", r.Text)
		}
		return nil
	})

	isGzip := bytes.HasPrefix(text, []byte{0x1f, 0x8b})
	if err != nil && !isGzip { // the fuzzer can produce corrupt gzip data, which causes an error
		t.Fatal(err)
	}
	return n
}

func TestReadMatchesEncodingJSON(t *testing.T) {
	r := fullRecord()
	for _, value := range []string{"a", `a\b`, `a"`, "ä", "a\tb", "\xff", "\x00", ""} {
		for _, member := range []*string{&r.JTI, &r.Grant, &r.ClientID, &r.Ring, &r.Input, &r.RequestID, &r.Audience[1]} {
			*member = value
			if n := compareWithEncodingJSON(t, append(r.Append(nil), '\n')); n != 1 {
				t.Errorf("%q: got %d records, want 1", value, n)
			}
		}
	}
	r.Prev, r.Outcomes, r.Audience = "", nil, nil
	compareWithEncodingJSON(t, append(r.Append(nil), '\n'))
}

func FuzzRead(f *testing.F) {
	c := newChain("r").start().addTokens(2)
	f.Add([]byte(joinLines(c.Lines...)))
	// Seed with the tail of a chain, followed by junk, an empty line and a truncated
	// record.
	f.Add([]byte(joinLines(c.Lines[2:]...) + "x\n\n" + c.Lines[0][:20]))
	r := fullRecord()
	f.Add(r.Append(nil))
	// Seed with a record that a container runtime split in two (CRI log format).
	f.Add([]byte("2026-11-27T12:00:00.1Z stdout P " + c.Lines[0][:30] + "\n2026-11-27T12:00:00.1Z stdout F " + c.Lines[0][30:]))
	f.Fuzz(func(t *testing.T, b []byte) { compareWithEncodingJSON(t, b) })
}

func BenchmarkRead(b *testing.B) {
	c := newChain("replica-1").start()
	for range 20_000 {
		batch := c.Seq + 1
		for range 8 {
			c.add(audit.Record{
				Event: audit.EventToken, Batch: batch, JTI: strings.Repeat("j", 22), Grant: "issue", SID: strings.Repeat("s", 22), ClientID: "c", Auth: "basic",
				Subject: "user:alice", Audience: []string{"a", "b"}, Scope: "profile orders:read", IssuedAt: 1, Expiry: 1795780000,
				Ring: "ring", KID: strings.Repeat("k", 43), KeyVersion: 3, Input: strings.Repeat("i", 44), Remote: "::1", TraceID: "t",
			})
		}
		c.add(audit.Record{Event: audit.EventBatch, Batch: batch, Items: 8, Outcome: audit.OutcomeIssued, RequestID: strings.Repeat("r", 36)})
	}
	content := joinLines(c.Lines...)
	source := logscan.Source{Paths: []string{testutil.TempFile(b, "records", content)}}
	b.SetBytes(int64(len(content)))
	for b.Loop() {
		s, err := records.Read(b.Context(), source, func(p records.Problem) { b.Error(p) }, func(*records.Record) error { return nil })
		if err != nil || s.Records != len(c.Lines) {
			b.Fatal(s, err)
		}
	}
}
