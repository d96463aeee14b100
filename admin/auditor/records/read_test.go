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

	"signet/admin/auditor/logscan"
	"signet/admin/auditor/logscan/logscantest"
	"signet/admin/auditor/records"
	"signet/audit"
	"signet/testutil/filetest"
)

// Rotation, crashes and copying must not cause problems or duplicate records.
func TestIntactRecords(t *testing.T) {
	for name, c := range map[string]struct {
		files   func() []string // file contents
		records int
		torn    int
		note    string // expected substring of the notes, if any
	}{
		"one file": {
			files:   func() []string { return []string{text(fiveTokens().Lines...)} },
			records: fiveTokenRecords,
		},
		"gzip, several members": {
			files: func() []string {
				l := fiveTokens().Lines
				return []string{string(logscantest.Gzip(text(l[:4]...), text(l[4:]...)))}
			},
			records: fiveTokenRecords,
		},
		"no newline at the end": {
			files:   func() []string { return []string{strings.TrimSuffix(text(fiveTokens().Lines...), "\n")} },
			records: fiveTokenRecords,
		},
		"empty": {files: func() []string { return []string{""} }},

		"rotated, in any order": {
			files: func() []string {
				l := fiveTokens().Lines
				return []string{text(l[8:]...), string(logscantest.Gzip(text(l[:3]...))), text(l[3:8]...)}
			},
			records: fiveTokenRecords,
		},
		"rotated across a backward clock step": {
			files: func() []string {
				c := fiveTokens()
				first := text(c.take()...)
				c.at = c.at.Add(-time.Minute)
				return []string{first, text(c.tokens(2).take()...)}
			},
			records: fiveTokenRecords + 2*recordsPerToken,
		},
		"older files not provided": {
			files:   func() []string { return []string{text(fiveTokens().Lines[4:]...)} },
			records: fiveTokenRecords - 4, note: "replica r1: records before number 5 were not provided",
		},
		"two replicas in one stream": {
			files: func() []string {
				a, b := fiveTokens(), newChain("r2").start().tokens(5)
				var mixed []string
				for i := range a.Lines {
					mixed = append(mixed, a.Lines[i], b.Lines[i])
				}
				return []string{text(mixed...)}
			},
			records: 2 * fiveTokenRecords,
		},

		"process appends to its predecessor's file": {
			files:   func() []string { return []string{text(fiveTokens().start().tokens(1).Lines...)} },
			records: fiveTokenRecords + 1 + recordsPerToken,
		},
		"a process on standard output": {
			files:   func() []string { return []string{text(fiveTokens().newProcess().start().tokens(1).Lines...)} },
			records: fiveTokenRecords + 1 + recordsPerToken,
		},
		"overlapping processes": {
			files: func() []string {
				ending, next := fiveTokens(), newChain("r1")
				next.at = ending.at
				next.start().tokens(2)
				return []string{text(slices.Concat(ending.Lines[:9], next.Lines[:2], ending.Lines[9:], next.Lines[2:])...)}
			},
			records: fiveTokenRecords + 1 + 2*recordsPerToken,
		},

		// Crashes in mid-write. A prefix of the last of fiveTokens' 11 records serves as the
		// torn record, and the next process's start record gives its length.
		"torn, then a start": {
			files: func() []string {
				c := fiveTokens()
				before := c.take()
				half := before[10][:40]
				after := c.startAfterTorn(len(half)).tokens(1).take()
				return []string{text(before...) + text(half) + text(after...)}
			},
			records: fiveTokenRecords + 1 + recordsPerToken, torn: 1,
		},
		"torn twice, then a start": {
			files: func() []string {
				c := fiveTokens()
				before := c.take()
				firstHalf, secondHalf := before[10][:40], before[10][:30]
				after := c.startAfterTorn(len(secondHalf)).take()
				return []string{text(before...) + text(firstHalf, secondHalf) + text(after...)}
			},
			records: fiveTokenRecords + 1, torn: 2,
		},
		"torn in the file's first record": {
			files: func() []string {
				c := fiveTokens()
				return []string{text(c.Lines[0][:30]) + text(c.Lines...)}
			},
			records: fiveTokenRecords, torn: 1,
		},
		"torn on standard output": { // the next process starts on the same line
			files: func() []string {
				c := fiveTokens()
				before := c.take()
				half := before[10][:40]
				after := c.newProcess().start().tokens(1).take()
				return []string{text(before...) + half + text(after...)}
			},
			records: fiveTokenRecords + 1 + recordsPerToken, torn: 1,
		},
		"complete record without a newline": {
			// next treats c's last record as torn, so its start record reuses that record's
			// predecessor and sequence number.
			files: func() []string {
				c := fiveTokens()
				next := *c
				next.Lines = nil
				c.add(audit.Record{Event: audit.EventKeys, Ring: "x"})
				last := c.Lines[len(c.Lines)-1]
				next.startAfterTorn(len(last)).tokens(1)
				return []string{text(c.Lines...) + text(next.Lines...)}
			},
			records: fiveTokenRecords + 1 + 1 + recordsPerToken,
		},
		"still being written": {
			files: func() []string {
				c := fiveTokens()
				return []string{text(c.Lines...) + c.Lines[3][:77]} // partial record
			},
			records: fiveTokenRecords, torn: 1,
		},

		// Reordered, as in log store exports.
		"concatenated out of order": {
			files: func() []string {
				l := fiveTokens().tokens(50).Lines
				return []string{text(slices.Concat(l[40:], l[:40])...)}
			},
			records: fiveTokenRecords + 50*recordsPerToken,
		},
		"newest first": {
			files: func() []string {
				l := fiveTokens().tokens(50).Lines
				slices.Reverse(l)
				return []string{text(l...)}
			},
			records: fiveTokenRecords + 50*recordsPerToken,
		},
		"newest first, five per second": {
			files: func() []string {
				c := fiveTokens()
				for i := range 20 {
					c.Add(c.at.Add(time.Duration(i/5)*time.Second), audit.Record{Event: audit.EventKeys, Ring: "x"})
				}
				slices.Reverse(c.Lines)
				return []string{text(c.Lines...)}
			},
			records: fiveTokenRecords + 20,
		},
		"shuffled": {
			files: func() []string {
				l := fiveTokens().tokens(50).Lines
				rand.New(rand.NewPCG(1, 1)).Shuffle(len(l), func(i, j int) { l[i], l[j] = l[j], l[i] })
				return []string{text(l...)}
			},
			records: fiveTokenRecords + 50*recordsPerToken,
		},

		"concatenated with itself": {
			files: func() []string {
				l := fiveTokens().Lines
				return []string{text(slices.Concat(l, l)...)}
			},
			records: fiveTokenRecords, note: "skipped 11 duplicate records",
		},
		"concatenated with itself, two processes": {
			files: func() []string {
				l := fiveTokens().newProcess().start().tokens(1).Lines
				return []string{text(slices.Concat(l, l)...)}
			},
			records: fiveTokenRecords + 1 + recordsPerToken, note: "skipped 14 duplicate records",
		},
		"overlapping files": {
			files: func() []string {
				l := fiveTokens().Lines
				return []string{text(l[:8]...), text(l[4:]...)}
			},
			records: fiveTokenRecords, note: "skipped 4 duplicate records",
		},
		"overlapping files, concatenated": {
			files: func() []string {
				l := fiveTokens().Lines
				return []string{text(slices.Concat(l[:8], l[4:])...)}
			},
			records: fiveTokenRecords, note: "skipped 4 duplicate records",
		},
		"overlapping files, concatenated out of order": {
			files: func() []string {
				l := fiveTokens().Lines
				return []string{text(slices.Concat(l[4:], l[:8])...)}
			},
			records: fiveTokenRecords, note: "skipped 4 duplicate records",
		},
		"file and its gzipped copy": {
			files: func() []string {
				all := text(fiveTokens().Lines...)
				return []string{all, string(logscantest.Gzip(all))}
			},
			records: fiveTokenRecords, note: "skipped 11 duplicate records",
		},
		"line shipped twice": {
			files: func() []string {
				l := fiveTokens().Lines
				return []string{text(slices.Insert(l, 4, l[3])...)}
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
			if got.summary.Torn != c.torn || got.summary.Others != 0 {
				t.Errorf("got %d torn and %d other lines, want %d and 0", got.summary.Torn, got.summary.Others, c.torn)
			}
			if notes := strings.Join(got.summary.Notes, "\n"); !strings.Contains(notes, c.note) {
				t.Errorf("notes = %q, want %q", notes, c.note)
			}
			for _, r := range got.summary.Replicas {
				if !r.Intact || r.Records == 0 || r.To.Before(r.From) {
					t.Errorf("replica %+v: want an intact chain with records", r)
				}
			}
		})
	}
}

// Tampering must yield exactly one problem, at the first record that reveals it. A change
// to record 4 is reported at record 5, which holds the original's hash.
func TestProblems(t *testing.T) {
	lines := func() []string { return fiveTokens().Lines }
	join := func(parts ...[]string) string { return text(slices.Concat(parts...)...) }
	replaceIn4 := func(old, replacement string) string {
		l := lines()
		l[3] = strings.Replace(l[3], old, replacement, 1)
		return text(l...)
	}
	for name, c := range map[string]struct {
		files []string
		want  string // prefix of the problem, formatted as in result.problems
	}{
		"a record changed":    {[]string{replaceIn4("orders", "others")}, "broken_chain a:5 r1/5: record 4 ("},
		"records removed":     {[]string{join(lines()[:3], lines()[5:])}, "broken_chain a:4 r1/6: 2 records are missing between number 3 ("},
		"middle file missing": {[]string{join(lines()[:3]), join(lines()[6:])}, "broken_chain b:1 r1/7: 3 records are missing between number 3 ("},
		"no start":            {[]string{text(newChain("r1").tokens(3).Lines...)}, "broken_chain a:1 r1/1: record 1 has no predecessor"},
		"a record overwritten": {
			[]string{join(lines()[:3], []string{"hello"}, lines()[4:])},
			"broken_chain a:5 r1/5: 1 record is missing between number 3 (",
		},
		"a record torn": {
			[]string{join(lines()[:3], []string{lines()[3][:100]}, lines()[4:])},
			"damaged_log a:4 r1/0: a record is torn (",
		},
		"a record torn, and the next one removed": {
			[]string{join(lines()[:3], []string{lines()[3][:100]}, lines()[5:])},
			"broken_chain a:5 r1/6: 2 records are missing between number 3 (",
		},
		"record of a newer version": { // inserted between records 3 and 4, so the chain is intact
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

// The hashes match, but the sequence numbers jump from 3 to 9.
func TestSeqMustBeConsecutive(t *testing.T) {
	c := newChain("r1").start().tokens(1)
	c.Seq += 5
	got := readTexts(t, text(c.tokens(1).Lines...))
	if len(got.problems) != 1 || !strings.Contains(got.problems[0], "record 9 is chained to record 3, but their sequence numbers are not consecutive") {
		t.Errorf("got problems %q, want one about non-consecutive sequence numbers", got.problems)
	}
	if got.summary.Replicas[0].Intact {
		t.Error("chain is reported as intact")
	}
}

// Lines that are not records only produce a note, because overwriting a record with one
// would break the chain. "spare bits" is a non-canonical base64 encoding.
func TestOtherLines(t *testing.T) {
	for name, line := range map[string]string{
		"text":                   "hello",
		"another program's line": `{"time":"2026-11-27T12:00:00Z","level":"INFO","msg":"listening"}`,
		"too long":               strings.Repeat("x", logscan.MaxLine+1),
		"no replica":             `{"v":1,"seq":1,"time":"2026-11-27T12:00:00.000000Z","event":"stop","prev":null}`,
		"prev is not a hash":     `{"v":1,"seq":1,"time":"2026-11-27T12:00:00.000000Z","replica":"r1","event":"stop","prev":"short"}`,
		"prev has spare bits":    `{"v":1,"seq":1,"time":"2026-11-27T12:00:00.000000Z","replica":"r1","event":"stop","prev":"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAB"}`,
		"invalid date":           `{"v":1,"seq":1,"time":"2026-02-30T12:00:00.000000Z","replica":"r1","event":"stop","prev":null}`,
		"seq overflows":          `{"v":1,"seq":18446744073709551616,"time":"2026-11-27T12:00:00.000000Z","replica":"r1","event":"stop","prev":null}`,
	} {
		c := fiveTokens()
		got := readTexts(t, text(slices.Concat(c.Lines[:3], []string{line}, c.Lines[3:], []string{line})...))
		if len(got.problems) != 0 || got.summary.Others != 2 || got.summary.Records != fiveTokenRecords {
			t.Errorf("%s: got %d records, %d other lines and problems %q", name, got.summary.Records, got.summary.Others, got.problems)
		}
		notes := strings.Join(got.summary.Notes, "\n")
		if !strings.Contains(notes, "skipped 2 non-record lines") || !strings.Contains(notes, "a:4") {
			t.Errorf("%s: unexpected notes %q", name, notes)
		}
	}
}

// Read stops on the callback's error and on cancellation.
func TestReadStopsOnError(t *testing.T) {
	c := newChain("r").start().tokens(3)
	source := logscan.Source{Paths: []string{filetest.New(t, "records", text(c.Lines...)+"junk\n"+c.Lines[0]+"\n")}}
	if _, err := records.Read(t.Context(), source, nil, func(*records.Record) error { return io.ErrClosedPipe }); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("got %v, want the callback's error", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := records.Read(ctx, source, nil, func(*records.Record) error { return nil }); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want context.Canceled", err)
	}
}

// A truncated gzip file yields its readable records and then an error.
func TestTruncatedGzip(t *testing.T) {
	c := newChain("r").start().tokens(5000)
	gzipped := logscantest.Gzip(text(c.Lines...))
	path := filetest.New(t, "cut.gz", gzipped[:len(gzipped)/2])
	read := 0
	_, err := records.Read(t.Context(), logscan.Source{Paths: []string{path}}, nil, func(*records.Record) error {
		read++
		return nil
	})
	if !errors.Is(err, io.ErrUnexpectedEOF) || !strings.Contains(err.Error(), "cut.gz: after line ") || read == 0 {
		t.Errorf("got %d records and error %v, want some records and a truncation error", read, err)
	}
}

func TestFullAndOutcomes(t *testing.T) {
	c := newChain("r").start()
	different := []audit.Outcome{audit.OutcomeIssued, audit.OutcomeUnknown, audit.OutcomeDiscarded}
	c.add(audit.Record{Event: audit.EventBatch, Batch: 2, Items: len(different), Outcomes: different})
	c.tokens(1)
	source := logscan.Source{Paths: []string{filetest.New(t, "records", text(c.Lines...))}}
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
		c.newProcess().start().tokens(tokens)
	}
	missing := len(c.Lines) - 8
	source := logscan.Source{Paths: []string{filetest.New(t, "records", text(slices.Delete(c.Lines, missing, missing+1)...))}}
	last := 0
	_, err := records.Read(t.Context(), source, nil, func(r *records.Record) error {
		last = r.Chain
		return nil
	})
	if err != nil || last != processes {
		t.Errorf("last record is in chain %d, want %d (error: %v)", last, processes, err)
	}
}
