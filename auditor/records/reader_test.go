package records_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/logscan"
	"signet/auditor/logscan/logscantest"
	"signet/auditor/records"
	"signet/testutil"
	"signet/testutil/expect"
)

// Log rotation, crashes and copied files must not be reported as problems, and each record
// must be returned exactly once.
func TestIntactRecords(t *testing.T) {
	for name, c := range map[string]struct {
		files   func() []string // file contents
		records int
		torn    int
		note    string // expected substring of the notes, if any
	}{
		"one file": {
			files:   func() []string { return []string{joinLines(fiveTokens().Lines...)} },
			records: fiveTokenRecords,
		},
		"multi-member gzip file": {
			files: func() []string {
				l := fiveTokens().Lines
				return []string{string(logscantest.Gzip(joinLines(l[:4]...), joinLines(l[4:]...)))}
			},
			records: fiveTokenRecords,
		},
		"no trailing newline": {
			files:   func() []string { return []string{strings.TrimSuffix(joinLines(fiveTokens().Lines...), "\n")} },
			records: fiveTokenRecords,
		},
		"empty": {files: func() []string { return []string{""} }},

		"rotated files given out of order": {
			files: func() []string {
				l := fiveTokens().Lines
				return []string{joinLines(l[8:]...), string(logscantest.Gzip(joinLines(l[:3]...))), joinLines(l[3:8]...)}
			},
			records: fiveTokenRecords,
		},
		"clock set back between rotated files": {
			files: func() []string {
				c := fiveTokens()
				first := joinLines(c.take()...)
				c.lastTime = c.lastTime.Add(-time.Minute)
				return []string{first, joinLines(c.addTokens(2).take()...)}
			},
			records: fiveTokenRecords + 2*recordsPerToken,
		},
		"older files not provided": {
			files:   func() []string { return []string{joinLines(fiveTokens().Lines[4:]...)} },
			records: fiveTokenRecords - 4, note: "replica r1's records before number 5 were not provided",
		},
		"two replicas in one stream": {
			files: func() []string {
				a, b := fiveTokens(), newChain("r2").start().addTokens(5)
				var mixed []string
				for i := range a.Lines {
					mixed = append(mixed, a.Lines[i], b.Lines[i])
				}
				return []string{joinLines(mixed...)}
			},
			records: 2 * fiveTokenRecords,
		},

		"process appends to its predecessor's file": {
			files:   func() []string { return []string{joinLines(fiveTokens().start().addTokens(1).Lines...)} },
			records: fiveTokenRecords + 1 + recordsPerToken,
		},
		"restarted process writes to standard output": {
			files:   func() []string { return []string{joinLines(fiveTokens().newProcess().start().addTokens(1).Lines...)} },
			records: fiveTokenRecords + 1 + recordsPerToken,
		},
		"overlapping processes": {
			files: func() []string {
				previous, next := fiveTokens(), newChain("r1")
				next.lastTime = previous.lastTime
				next.start().addTokens(2)
				return []string{joinLines(slices.Concat(previous.Lines[:9], next.Lines[:2], previous.Lines[9:], next.Lines[2:])...)}
			},
			records: fiveTokenRecords + 1 + 2*recordsPerToken,
		},

		// The following cases simulate a crash in the middle of a write, which leaves a
		// torn (partially written) record. The torn record is a prefix of record 11, the
		// last one from fiveTokens. The next process stores the length of that prefix in
		// its start record.
		"torn record followed by a restart": {
			files: func() []string {
				c := fiveTokens()
				before := c.take()
				partial := before[10][:40]
				after := c.startAfterTorn(len(partial)).addTokens(1).take()
				return []string{joinLines(before...) + joinLines(partial) + joinLines(after...)}
			},
			records: fiveTokenRecords + 1 + recordsPerToken, torn: 1,
		},
		"two torn records followed by a restart": {
			files: func() []string {
				c := fiveTokens()
				before := c.take()
				firstPartial, secondPartial := before[10][:40], before[10][:30]
				after := c.startAfterTorn(len(secondPartial)).take()
				return []string{joinLines(before...) + joinLines(firstPartial, secondPartial) + joinLines(after...)}
			},
			records: fiveTokenRecords + 1, torn: 2,
		},
		"first record in the file is torn": {
			files: func() []string {
				c := fiveTokens()
				return []string{joinLines(c.Lines[0][:30]) + joinLines(c.Lines...)}
			},
			records: fiveTokenRecords, torn: 1,
		},
		"torn record on standard output": { // the next process's first record follows on the same line
			files: func() []string {
				c := fiveTokens()
				before := c.take()
				partial := before[10][:40]
				after := c.newProcess().start().addTokens(1).take()
				return []string{joinLines(before...) + partial + joinLines(after...)}
			},
			records: fiveTokenRecords + 1 + recordsPerToken, torn: 1,
		},
		"complete record without a newline": {
			// The next process treats the last record in the file as torn, so its start
			// record reuses that record's predecessor and sequence number.
			files: func() []string {
				c := fiveTokens()
				next := *c
				next.Lines = nil
				c.add(audit.Record{Event: audit.EventKeys, Ring: "x"})
				last := c.Lines[len(c.Lines)-1]
				next.startAfterTorn(len(last)).addTokens(1)
				return []string{joinLines(c.Lines...) + joinLines(next.Lines...)}
			},
			records: fiveTokenRecords + 1 + 1 + recordsPerToken,
		},
		"last record still being written": {
			files: func() []string {
				c := fiveTokens()
				return []string{joinLines(c.Lines...) + c.Lines[3][:77]} // partial record
			},
			records: fiveTokenRecords, torn: 1,
		},

		// Exports from a log store can contain the records in a different order.
		"concatenated out of order": {
			files: func() []string {
				l := fiveTokens().addTokens(50).Lines
				return []string{joinLines(slices.Concat(l[40:], l[:40])...)}
			},
			records: fiveTokenRecords + 50*recordsPerToken,
		},
		"newest first": {
			files: func() []string {
				l := fiveTokens().addTokens(50).Lines
				slices.Reverse(l)
				return []string{joinLines(l...)}
			},
			records: fiveTokenRecords + 50*recordsPerToken,
		},
		"newest first, five records per timestamp": {
			files: func() []string {
				c := fiveTokens()
				for i := range 20 {
					c.Add(c.lastTime.Add(time.Duration(i/5)*time.Second), audit.Record{Event: audit.EventKeys, Ring: "x"})
				}
				slices.Reverse(c.Lines)
				return []string{joinLines(c.Lines...)}
			},
			records: fiveTokenRecords + 20,
		},
		"shuffled": {
			files: func() []string {
				l := fiveTokens().addTokens(50).Lines
				rand.New(rand.NewPCG(1, 1)).Shuffle(len(l), func(i, j int) { l[i], l[j] = l[j], l[i] })
				return []string{joinLines(l...)}
			},
			records: fiveTokenRecords + 50*recordsPerToken,
		},

		"concatenated with itself": {
			files: func() []string {
				l := fiveTokens().Lines
				return []string{joinLines(slices.Concat(l, l)...)}
			},
			records: fiveTokenRecords, note: "skipped 11 duplicate records",
		},
		"concatenated with itself, two processes": {
			files: func() []string {
				l := fiveTokens().newProcess().start().addTokens(1).Lines
				return []string{joinLines(slices.Concat(l, l)...)}
			},
			records: fiveTokenRecords + 1 + recordsPerToken, note: "skipped 14 duplicate records",
		},
		"overlapping files": {
			files: func() []string {
				l := fiveTokens().Lines
				return []string{joinLines(l[:8]...), joinLines(l[4:]...)}
			},
			records: fiveTokenRecords, note: "skipped 4 duplicate records",
		},
		"overlapping files, concatenated": {
			files: func() []string {
				l := fiveTokens().Lines
				return []string{joinLines(slices.Concat(l[:8], l[4:])...)}
			},
			records: fiveTokenRecords, note: "skipped 4 duplicate records",
		},
		"overlapping files, concatenated out of order": {
			files: func() []string {
				l := fiveTokens().Lines
				return []string{joinLines(slices.Concat(l[4:], l[:8])...)}
			},
			records: fiveTokenRecords, note: "skipped 4 duplicate records",
		},
		"file and its gzipped copy": {
			files: func() []string {
				all := joinLines(fiveTokens().Lines...)
				return []string{all, string(logscantest.Gzip(all))}
			},
			records: fiveTokenRecords, note: "skipped 11 duplicate records",
		},
		"line shipped twice": {
			files: func() []string {
				l := fiveTokens().Lines
				return []string{joinLines(slices.Insert(l, 4, l[3])...)}
			},
			records: fiveTokenRecords, note: "skipped 1 duplicate record",
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := readTexts(t, c.files()...)
			if len(got.problems) > 0 {
				t.Errorf("unexpected problems: %q", got.problems)
			}
			if got.summary.Records != c.records || got.records != c.records {
				t.Errorf("got %d records and %d in the summary, want %d", got.records, got.summary.Records, c.records)
			}
			if got.summary.Torn != c.torn || got.summary.OtherLines != 0 {
				t.Errorf("got %d torn and %d other lines, want %d and 0", got.summary.Torn, got.summary.OtherLines, c.torn)
			}
			if notes := strings.Join(got.summary.Notes, "\n"); !strings.Contains(notes, c.note) {
				t.Errorf("notes = %q, want %q", notes, c.note)
			}
			for _, r := range got.summary.Replicas {
				if !r.Intact {
					t.Errorf("the chain of %s is not intact", r.Name)
				}
				if r.Records == 0 {
					t.Errorf("%s has no records", r.Name)
				}
				if r.To.Before(r.From) {
					t.Errorf("%s ends at %v, before its start at %v", r.Name, r.To, r.From)
				}
			}
		})
	}
}

// Each kind of tampering must produce exactly one problem, which is reported at the first
// record that reveals it. For example, a change to record 4 is reported at record 5,
// because record 5 holds the hash of the original record 4.
func TestProblems(t *testing.T) {
	lines := func() []string { return fiveTokens().Lines }
	join := func(parts ...[]string) string { return joinLines(slices.Concat(parts...)...) }
	editRecord4 := func(old, replacement string) string {
		l := lines()
		l[3] = strings.Replace(l[3], old, replacement, 1)
		return joinLines(l...)
	}

	for name, c := range map[string]struct {
		files []string
		want  string // expected prefix of the problem, formatted as in result.problems
	}{
		"modified record":     {[]string{editRecord4("orders", "others")}, "broken_chain a:5 r1/5: record 4 ("},
		"records removed":     {[]string{join(lines()[:3], lines()[5:])}, "broken_chain a:4 r1/6: 2 records are missing between number 3 ("},
		"middle file missing": {[]string{join(lines()[:3]), join(lines()[6:])}, "broken_chain b:1 r1/7: 3 records are missing between number 3 ("},
		"no start record":     {[]string{joinLines(newChain("r1").addTokens(3).Lines...)}, "broken_chain a:1 r1/1: record 1 has no predecessor"},
		"overwritten record": {
			[]string{join(lines()[:3], []string{"hello"}, lines()[4:])},
			"broken_chain a:5 r1/5: 1 record is missing between number 3 (",
		},
		"torn record": {
			[]string{join(lines()[:3], []string{lines()[3][:100]}, lines()[4:])},
			"damaged_log a:4 r1/0: a record is incomplete (",
		},
		"torn record followed by a removed record": {
			[]string{join(lines()[:3], []string{lines()[3][:100]}, lines()[5:])},
			"broken_chain a:5 r1/6: 2 records are missing between number 3 (",
		},
		"record in a newer format version": { // inserted between records 3 and 4, so the chain is intact
			[]string{join(lines()[:3], []string{strings.Replace(lines()[3], `"v":1`, `"v":2`, 1)}, lines()[3:])},
			"bad_record a:4 /0: unsupported record version",
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := readTexts(t, c.files...).problems
			if len(got) != 1 || !strings.HasPrefix(got[0], c.want) {
				t.Errorf("got %q, want one problem starting with %q", got, c.want)
			}
		})
	}
}

// A jump in sequence numbers (here from 3 to 9) breaks the chain even if the hashes match.
func TestSeqMustBeConsecutive(t *testing.T) {
	c := newChain("r1").start().addTokens(1)
	c.Seq += 5
	got := readTexts(t, joinLines(c.addTokens(1).Lines...))
	if len(got.problems) != 1 || !strings.Contains(got.problems[0], "record 9 is chained to record 3, but their sequence numbers are not consecutive") {
		t.Errorf("got problems %q, want one about non-consecutive sequence numbers", got.problems)
	}
	if got.summary.Replicas[0].Intact {
		t.Error("chain is reported as intact")
	}
}

// Lines that are not records produce a note rather than a problem. This is safe because
// replacing a record with such a line would break the chain. The "spare bits" case uses a
// non-canonical base64 encoding.
func TestNonRecordLines(t *testing.T) {
	for name, line := range map[string]string{
		"text":                   "hello",
		"another program's line": `{"time":"2026-11-27T12:00:00Z","level":"INFO","msg":"listening"}`,
		"no replica":             `{"v":1,"seq":1,"time":"2026-11-27T12:00:00.000000Z","event":"stop","prev":null}`,
		"prev is not a hash":     `{"v":1,"seq":1,"time":"2026-11-27T12:00:00.000000Z","replica":"r1","event":"stop","prev":"short"}`,
		"prev has spare bits":    `{"v":1,"seq":1,"time":"2026-11-27T12:00:00.000000Z","replica":"r1","event":"stop","prev":"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAB"}`,
		"invalid date":           `{"v":1,"seq":1,"time":"2026-02-30T12:00:00.000000Z","replica":"r1","event":"stop","prev":null}`,
		"seq overflows":          `{"v":1,"seq":18446744073709551616,"time":"2026-11-27T12:00:00.000000Z","replica":"r1","event":"stop","prev":null}`,
	} {
		t.Run(name, func(t *testing.T) {
			c := fiveTokens()
			got := readTexts(t, joinLines(slices.Concat(c.Lines[:3], []string{line}, c.Lines[3:], []string{line})...))
			if len(got.problems) != 0 {
				t.Errorf("got %d problems, want 0: %+v", len(got.problems), got.problems)
			}
			expect.Equal(t, "summary.OtherLines", got.summary.OtherLines, 2)
			expect.Equal(t, "summary.Records", got.summary.Records, fiveTokenRecords)

			notes := strings.Join(got.summary.Notes, "\n")
			if !strings.Contains(notes, "skipped 2 non-record lines") || !strings.Contains(notes, "a:4") {
				t.Errorf("unexpected notes %q", notes)
			}
		})
	}
}

func TestOversizedLineIsDamage(t *testing.T) {
	got := readTexts(t, joinLines(append(fiveTokens().Lines, strings.Repeat("x", logscan.MaxLine+1))...))
	if len(got.problems) != 1 || !strings.Contains(got.problems[0], string(records.DamagedLog)) {
		t.Errorf("got %+v, want one damaged line", got.problems)
	}
}

// Read stops when the callback returns an error or the context is canceled.
func TestReadStopsOnError(t *testing.T) {
	c := newChain("r").start().addTokens(3)
	source := logscan.Source{Paths: []string{testutil.TempFile(t, "records", joinLines(c.Lines...)+"junk\n"+c.Lines[0]+"\n")}}
	if _, err := records.Read(t.Context(), source, nil, func(*records.Record) error { return io.ErrClosedPipe }); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("got %v, want the callback's error", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := records.Read(ctx, source, nil, func(*records.Record) error { return nil }); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want context.Canceled", err)
	}
}

// If a gzip file is truncated, Read delivers the records that it can decompress and then
// returns an error.
func TestTruncatedGzip(t *testing.T) {
	c := newChain("r").start().addTokens(5000)
	gzipped := logscantest.Gzip(joinLines(c.Lines...))
	path := testutil.TempFile(t, "cut.gz", gzipped[:len(gzipped)/2])
	numRead := 0
	_, err := records.Read(t.Context(), logscan.Source{Paths: []string{path}}, nil, func(*records.Record) error {
		numRead++
		return nil
	})
	if !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Fatalf("got the error %v, want %v", err, io.ErrUnexpectedEOF)
	}
	if want := "cut.gz: after line "; !strings.Contains(err.Error(), want) {
		t.Errorf("error = %q, want it to contain %q", err.Error(), want)
	}
	if numRead == 0 {
		t.Error("got no records before the error")
	}
}

func TestFullRecordAndBatchOutcomes(t *testing.T) {
	c := newChain("r").start()
	mixed := []audit.Outcome{audit.OutcomeIssued, audit.OutcomeUnknown, audit.OutcomeDiscarded}
	c.add(audit.Record{Event: audit.EventBatch, Batch: 2, Items: len(mixed), Outcomes: mixed})
	c.addTokens(1)
	source := logscan.Source{Paths: []string{testutil.TempFile(t, "records", joinLines(c.Lines...))}}

	var outcomes []string
	var audiences []string
	_, err := records.Read(t.Context(), source, nil, func(r *records.Record) error {
		if r.Event == audit.EventBatch {
			outcomes = append(outcomes, fmt.Sprintf("%q %q", r.Outcome, r.Outcomes))
		}
		full, err := r.Full()
		audiences = append(audiences, full.Audience...)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	if want := []string{`"" ["issued" "unknown" "discarded"]`, `"issued" []`}; !slices.Equal(outcomes, want) {
		t.Errorf("outcomes = %q, want %q", outcomes, want)
	}
	if want := []string{"https://a.example", "https://b.example"}; !slices.Equal(audiences, want) {
		t.Errorf("audiences = %q, want %q", audiences, want)
	}
}

// A replica that writes to standard output starts a new chain on each restart. Records
// after a gap in the newest chain must not be assigned to an older chain that happens to
// end at a matching sequence number.
func TestChainAfterRestarts(t *testing.T) {
	c := newChain("r")
	const processes = 10
	for tokens := range processes {
		c.newProcess().start().addTokens(tokens)
	}
	missingIndex := len(c.Lines) - 8
	source := logscan.Source{Paths: []string{testutil.TempFile(t, "records", joinLines(slices.Delete(c.Lines, missingIndex, missingIndex+1)...))}}
	lastChain := 0
	_, err := records.Read(t.Context(), source, nil, func(r *records.Record) error {
		lastChain = r.Chain
		return nil
	})
	if err != nil || lastChain != processes {
		t.Errorf("last record is in chain %d, want %d (error: %v)", lastChain, processes, err)
	}
}

func TestReadingContinuesAfterTruncatedFile(t *testing.T) {
	lines := fiveTokens().Lines
	older := logscantest.Gzip(joinLines(lines[:4]...))
	files, err := records.Open(logscan.Source{Paths: []string{
		testutil.TempFile(t, "older.gz", older[:len(older)-4]), testutil.TempFile(t, "newer", joinLines(lines[4:]...)),
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer files.Close()
	r := records.NewReader(t.Context(), files, nil)
	defer r.Close()
	n := 0
	for range 2 { // up to the error, and after it
		for r.More() {
			n++
		}
	}
	if n != len(lines) || r.Err() != nil {
		t.Errorf("got %d records and error %v, want %d and none", n, r.Err(), len(lines))
	}
}
