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

// TestHonestRecords reads files that came about by rotation, crashes of processes, and copying. Every record must be read
// once, and no problem may be reported.
func TestHonestRecords(t *testing.T) {
	for name, c := range map[string]struct {
		files   func() []string // their contents
		records int
		torn    int
		note    string // "" = any
	}{
		"one file": {
			files:   func() []string { return []string{text(fiveTokens().Lines...)} },
			records: inFiveTokens,
		},
		"gzip, several members": {
			files: func() []string {
				l := fiveTokens().Lines
				return []string{string(logscantest.Packed(text(l[:4]...), text(l[4:]...)))}
			},
			records: inFiveTokens,
		},
		"no newline at the end": {
			files:   func() []string { return []string{strings.TrimSuffix(text(fiveTokens().Lines...), "\n")} },
			records: inFiveTokens,
		},
		"empty": {files: func() []string { return []string{""} }},

		"rotated, in any order": {
			files: func() []string {
				l := fiveTokens().Lines
				return []string{text(l[8:]...), string(logscantest.Packed(text(l[:3]...))), text(l[3:8]...)}
			},
			records: inFiveTokens,
		},
		"rotated while the clock went back": {
			files: func() []string {
				c := fiveTokens()
				first := text(c.take()...)
				c.at = c.at.Add(-time.Minute)
				return []string{first, text(c.tokens(2).take()...)}
			},
			records: inFiveTokens + 2*recordsPerToken,
		},
		"older files were not given": {
			files:   func() []string { return []string{text(fiveTokens().Lines[4:]...)} },
			records: inFiveTokens - 4, note: "replica r1: records before number 5 were not given",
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
			records: 2 * inFiveTokens,
		},

		"a process appends to the file of the last one": {
			files:   func() []string { return []string{text(fiveTokens().start().tokens(1).Lines...)} },
			records: inFiveTokens + 1 + recordsPerToken,
		},
		"a process on standard output": {
			files:   func() []string { return []string{text(fiveTokens().newProcess().start().tokens(1).Lines...)} },
			records: inFiveTokens + 1 + recordsPerToken,
		},
		"two processes write at the same time": { // the next one starts before the last one has ended
			files: func() []string {
				ending, next := fiveTokens(), newChain("r1")
				next.at = ending.at
				next.start().tokens(2)
				return []string{text(slices.Concat(ending.Lines[:9], next.Lines[:2], ending.Lines[9:], next.Lines[2:])...)}
			},
			records: inFiveTokens + 1 + 2*recordsPerToken,
		},

		// Processes that died while they wrote a record. before has the 11 records of fiveTokens, and a part of the last
		// one is the half record. The next process has a start record, which says how long that is.
		"torn, then a start": {
			files: func() []string {
				c := fiveTokens()
				before := c.take()
				half := before[10][:40]
				after := c.startAfterTorn(len(half)).tokens(1).take()
				return []string{text(before...) + text(half) + text(after...)}
			},
			records: inFiveTokens + 1 + recordsPerToken, torn: 1,
		},
		"torn twice, then a start": {
			files: func() []string {
				c := fiveTokens()
				before := c.take()
				firstHalf, secondHalf := before[10][:40], before[10][:30]
				after := c.startAfterTorn(len(secondHalf)).take()
				return []string{text(before...) + text(firstHalf, secondHalf) + text(after...)}
			},
			records: inFiveTokens + 1, torn: 2,
		},
		"torn in the file's first record": {
			files: func() []string {
				c := fiveTokens()
				return []string{text(c.Lines[0][:30]) + text(c.Lines...)}
			},
			records: inFiveTokens, torn: 1,
		},
		"torn on standard output": { // the next process begins on the same line
			files: func() []string {
				c := fiveTokens()
				before := c.take()
				half := before[10][:40]
				after := c.newProcess().start().tokens(1).take()
				return []string{text(before...) + half + text(after...)}
			},
			records: inFiveTokens + 1 + recordsPerToken, torn: 1,
		},
		"a whole record without its newline": {
			// next is a process that takes the last record of c for half a record. So it continues the chain from the
			// record before, and its start record has the same number as the last record of c.
			files: func() []string {
				c := fiveTokens()
				next := *c
				next.Lines = nil
				c.add(audit.Record{Event: audit.EventKeys, Ring: "x"})
				last := c.Lines[len(c.Lines)-1]
				next.startAfterTorn(len(last)).tokens(1)
				return []string{text(c.Lines...) + text(next.Lines...)}
			},
			records: inFiveTokens + 1 + 1 + recordsPerToken,
		},
		"still being written": {
			files: func() []string {
				c := fiveTokens()
				return []string{text(c.Lines...) + c.Lines[3][:77]} // and a part of a record
			},
			records: inFiveTokens, torn: 1,
		},

		// Another order, as log stores export it.
		"joined in the wrong order": {
			files: func() []string {
				l := fiveTokens().tokens(50).Lines
				return []string{text(slices.Concat(l[40:], l[:40])...)}
			},
			records: inFiveTokens + 50*recordsPerToken,
		},
		"newest first": {
			files: func() []string {
				l := fiveTokens().tokens(50).Lines
				slices.Reverse(l)
				return []string{text(l...)}
			},
			records: inFiveTokens + 50*recordsPerToken,
		},
		"newest first, five of each second": {
			files: func() []string {
				c := fiveTokens()
				for i := range 20 {
					c.Add(c.at.Add(time.Duration(i/5)*time.Second), audit.Record{Event: audit.EventKeys, Ring: "x"})
				}
				slices.Reverse(c.Lines)
				return []string{text(c.Lines...)}
			},
			records: inFiveTokens + 20,
		},
		"in no order": {
			files: func() []string {
				l := fiveTokens().tokens(50).Lines
				rand.New(rand.NewPCG(1, 1)).Shuffle(len(l), func(i, j int) { l[i], l[j] = l[j], l[i] })
				return []string{text(l...)}
			},
			records: inFiveTokens + 50*recordsPerToken,
		},

		"joined with itself": {
			files: func() []string {
				l := fiveTokens().Lines
				return []string{text(slices.Concat(l, l)...)}
			},
			records: inFiveTokens, note: "11 records were there twice",
		},
		"joined with itself, of two processes": {
			files: func() []string {
				l := fiveTokens().newProcess().start().tokens(1).Lines
				return []string{text(slices.Concat(l, l)...)}
			},
			records: inFiveTokens + 1 + recordsPerToken, note: "14 records were there twice",
		},
		"files that overlap": {
			files: func() []string {
				l := fiveTokens().Lines
				return []string{text(l[:8]...), text(l[4:]...)}
			},
			records: inFiveTokens, note: "4 records were there twice",
		},
		"files that overlap, joined": {
			files: func() []string {
				l := fiveTokens().Lines
				return []string{text(slices.Concat(l[:8], l[4:])...)}
			},
			records: inFiveTokens, note: "4 records were there twice",
		},
		"files that overlap, joined in the wrong order": {
			files: func() []string {
				l := fiveTokens().Lines
				return []string{text(slices.Concat(l[4:], l[:8])...)}
			},
			records: inFiveTokens, note: "4 records were there twice",
		},
		"a packed copy beside the file": {
			files: func() []string {
				all := text(fiveTokens().Lines...)
				return []string{all, string(logscantest.Packed(all))}
			},
			records: inFiveTokens, note: "11 records were there twice",
		},
		"a line that was shipped twice": {
			files: func() []string {
				l := fiveTokens().Lines
				return []string{text(slices.Insert(l, 4, l[3])...)}
			},
			records: inFiveTokens, note: "1 record was there twice",
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := readTexts(t, c.files()...)
			if len(got.problems) > 0 {
				t.Errorf("problems: %q", got.problems)
			}
			if got.summary.Records != c.records || got.records != c.records {
				t.Errorf("%d records, and %d in the summary, want %d", got.records, got.summary.Records, c.records)
			}
			if got.summary.Torn != c.torn || got.summary.Others != 0 {
				t.Errorf("%d torn, %d others, want %d, 0", got.summary.Torn, got.summary.Others, c.torn)
			}
			if notes := strings.Join(got.summary.Notes, "\n"); !strings.Contains(notes, c.note) {
				t.Errorf("notes %q, want %q", notes, c.note)
			}
			for _, r := range got.summary.Replicas {
				if !r.Intact || r.Records == 0 || r.To.Before(r.From) {
					t.Errorf("replica %+v", r)
				}
			}
		})
	}
}

// TestProblems reads fiveTokens after a record was changed or removed. Exactly one problem must be reported, at the first
// record that shows it: if record 4 was changed, this is record 5, because it has the hash of the original record 4.
func TestProblems(t *testing.T) {
	lines := func() []string { return fiveTokens().Lines }
	join := func(parts ...[]string) string { return text(slices.Concat(parts...)...) }
	replaceIn4 := func(old, by string) string {
		l := lines()
		l[3] = strings.Replace(l[3], old, by, 1)
		return text(l...)
	}
	for name, c := range map[string]struct {
		files []string
		want  string // the beginning of the problem, as in result.problems
	}{
		"a record changed":       {[]string{replaceIn4("orders", "others")}, "broken_chain a:5 r1/5: record 4 ("},
		"records removed":        {[]string{join(lines()[:3], lines()[5:])}, "broken_chain a:4 r1/6: 2 records are missing between number 3 ("},
		"a file between is gone": {[]string{join(lines()[:3]), join(lines()[6:])}, "broken_chain b:1 r1/7: 3 records are missing between number 3 ("},
		"no start":               {[]string{text(newChain("r1").tokens(3).Lines...)}, "broken_chain a:1 r1/1: record 1 has no record before it"},
		"a record overwritten": {
			[]string{join(lines()[:3], []string{"hello"}, lines()[4:])},
			"broken_chain a:5 r1/5: 1 records are missing between number 3 (",
		},
		"a record torn": {
			[]string{join(lines()[:3], []string{lines()[3][:100]}, lines()[4:])},
			"damaged_log a:4 r1/0: a record is torn (",
		},
		"a record torn, and the next one removed": {
			[]string{join(lines()[:3], []string{lines()[3][:100]}, lines()[5:])},
			"broken_chain a:5 r1/6: 2 records are missing between number 3 (",
		},
		"a record of a later version": { // stands between records 3 and 4, so the chain has no break
			[]string{join(lines()[:3], []string{strings.Replace(lines()[3], `"v":1`, `"v":2`, 1)}, lines()[3:])},
			"bad_record a:4 /0: it is a record of another version",
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := readTexts(t, c.files...).problems
			if len(got) != 1 || !strings.HasPrefix(got[0], c.want) {
				t.Errorf("%q, want one problem that begins with %q", got, c.want)
			}
		})
	}
}

// TestSeqMustCount: the hashes are right, and the numbers jump from 3 to 9.
func TestSeqMustCount(t *testing.T) {
	c := newChain("r1").start().tokens(1)
	c.Seq += 5
	got := readTexts(t, text(c.tokens(1).Lines...))
	if len(got.problems) != 1 || !strings.Contains(got.problems[0], "record 9 follows record 3 by its hash and not by its number") {
		t.Errorf("%q", got.problems)
	}
	if got.summary.Replicas[0].Intact {
		t.Error("the chain counts as intact")
	}
}

// TestOtherLines: lines that are no records are only noted. If somebody had overwritten a record with such a line, the
// chain would show that it is missing. A prev with spare bits is not the only base64 text for its hash, because the last
// character has bits that no byte uses.
func TestOtherLines(t *testing.T) {
	for name, line := range map[string]string{
		"text":                  "hello",
		"another program's":     `{"time":"2026-11-27T12:00:00Z","level":"INFO","msg":"listening"}`,
		"too long":              strings.Repeat("x", logscan.MaxLine+1),
		"no replica":            `{"v":1,"seq":1,"time":"2026-11-27T12:00:00.000000Z","event":"stop","prev":null}`,
		"prev is no hash":       `{"v":1,"seq":1,"time":"2026-11-27T12:00:00.000000Z","replica":"r1","event":"stop","prev":"short"}`,
		"prev has spare bits":   `{"v":1,"seq":1,"time":"2026-11-27T12:00:00.000000Z","replica":"r1","event":"stop","prev":"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAB"}`,
		"a time that cannot be": `{"v":1,"seq":1,"time":"2026-02-30T12:00:00.000000Z","replica":"r1","event":"stop","prev":null}`,
		"a number too large":    `{"v":1,"seq":18446744073709551616,"time":"2026-11-27T12:00:00.000000Z","replica":"r1","event":"stop","prev":null}`,
	} {
		c := fiveTokens()
		got := readTexts(t, text(slices.Concat(c.Lines[:3], []string{line}, c.Lines[3:], []string{line})...))
		if len(got.problems) != 0 || got.summary.Others != 2 || got.summary.Records != inFiveTokens {
			t.Errorf("%s: %d records, %d other lines, %q", name, got.summary.Records, got.summary.Others, got.problems)
		}
		notes := strings.Join(got.summary.Notes, "\n")
		if !strings.Contains(notes, "2 lines that are no records") || !strings.Contains(notes, "a:4") {
			t.Errorf("%s: the notes are %q", name, notes)
		}
	}
}

// TestReadingEnds with the error of the caller's function, and with that of a cancelled context.
func TestReadingEnds(t *testing.T) {
	c := newChain("r").start().tokens(3)
	source := logscan.Source{Paths: []string{filetest.New(t, "records", text(c.Lines...)+"junk\n"+c.Lines[0]+"\n")}}
	if _, err := records.Read(t.Context(), source, nil, func(*records.Record) error { return io.ErrClosedPipe }); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("the caller's error: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := records.Read(ctx, source, nil, func(*records.Record) error { return nil }); !errors.Is(err, context.Canceled) {
		t.Errorf("the context's error: %v", err)
	}
}

// TestCutGzip: the records in the first half of a packed file must be read, and then an error must be returned.
func TestCutGzip(t *testing.T) {
	c := newChain("r").start().tokens(5000)
	packed := logscantest.Packed(text(c.Lines...))
	path := filetest.New(t, "cut.gz", packed[:len(packed)/2])
	read := 0
	_, err := records.Read(t.Context(), logscan.Source{Paths: []string{path}}, nil, func(*records.Record) error {
		read++
		return nil
	})
	if !errors.Is(err, io.ErrUnexpectedEOF) || !strings.Contains(err.Error(), "cut.gz: after line ") || read == 0 {
		t.Errorf("%d records, %v", read, err)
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
		t.Errorf("outcomes %q, want %q", outcomes, want)
	}
	if want := []string{"https://a.example", "https://b.example"}; !slices.Equal(audiences, want) {
		t.Errorf("audiences %q, want %q", audiences, want)
	}
}

// TestChainAfterRestarts: a replica that writes to standard output begins a chain at each start. If a record of the
// newest chain is missing, the records behind it are still of that chain, and not of an older one that ended with their
// numbers.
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
		t.Errorf("the last record is of chain %d, want %d, %v", last, processes, err)
	}
}
