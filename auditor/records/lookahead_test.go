package records_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/logscan"
	"signet/auditor/logscan/logscantest"
	"signet/auditor/records"
	"signet/testutil"
)

// readNumbers returns the records' numbers in the order of reading. It continues after a truncated
// file, of which it returns the count.
func readNumbers(t *testing.T, contents ...string) (numbers []uint64, truncated int) {
	t.Helper()
	source := logscan.Source{TempDir: t.TempDir()}
	for _, content := range contents {
		source.Paths = append(source.Paths, testutil.TempFile(t, "records", content))
	}
	files, err := records.Open(source)
	if err != nil {
		t.Fatal(err)
	}
	defer files.Close()
	r := records.NewReader(t.Context(), files, nil)
	defer r.Close()
	for ; truncated <= len(contents); truncated++ {
		for r.More() {
			numbers = append(numbers, r.Record().Seq)
		}
		if !errors.As(r.Err(), new(*logscan.TruncatedError)) {
			return numbers, truncated
		}
	}
	t.Fatalf("reading does not end: %v", r.Err())
	return nil, 0
}

func TestRecordWaitsForItsPredecessor(t *testing.T) {
	for seed := range uint64(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			c := newChain("r1").start()
			for range 20 {
				c.lastTime = c.lastTime.Add(-time.Duration(random.IntN(3)) * time.Second)
				c.add(audit.Record{Event: audit.EventKeys})
			}
			files := make([]string, 3)
			for _, i := range random.Perm(len(c.Lines) + 5) { // five lines come twice
				line := c.Lines[i%len(c.Lines)]
				if seed%2 == 1 {
					line = `{"host": "a", ` + line[1:]
				}
				files[random.IntN(len(files))] += line + "\n"
			}
			if got, _ := readNumbers(t, files...); len(got) != len(c.Lines) || !slices.IsSorted(got) {
				t.Errorf("got the records %v, want each once and in order", got)
			}
		})
	}
}

func TestWaitForPredecessorIsLimited(t *testing.T) {
	for name, test := range map[string]struct {
		stepBack   time.Duration
		otherLines int
		waits      bool
	}{
		"within both limits": {stepBack: 50 * time.Second, otherLines: 1000, waits: true},
		"too long":           {stepBack: 2 * time.Minute},
		"too many lines":     {stepBack: 50 * time.Second, otherLines: 20_000},
	} {
		t.Run(name, func(t *testing.T) {
			c := newChain("r1").start()
			first := joinLines(c.take()...)
			c.lastTime = c.lastTime.Add(-test.stepBack)
			rest := slices.Insert(c.addTokens(40).take(), 1, slices.Repeat([]string{"text"}, test.otherLines)...)
			if got, _ := readNumbers(t, first, joinLines(rest...)); len(got) != 81 || slices.IsSorted(got) != test.waits {
				t.Errorf("got the records %v, want all 81 (in order: %t)", got, test.waits)
			}
		})
	}
}

// The file ends while the record after a gap waits for its predecessor.
func TestTruncatedFileEndsTheWait(t *testing.T) {
	lines := fiveTokens().Lines
	older := logscantest.Gzip(joinLines(lines[0], lines[2], lines[3]))
	got, truncated := readNumbers(t, string(older[:len(older)-4]), joinLines(lines[4:]...))
	if len(got) != len(lines)-1 || truncated != 1 {
		t.Errorf("got the records %v and %d truncated files, want all but the second, and 1", got, truncated)
	}
}

// In both cases, record 2 follows a record 1 with a later time.
func TestOnlyItsOwnChainDelaysRecord(t *testing.T) {
	t.Run("the clock was set back", func(t *testing.T) {
		c := newChain("r1").start()
		c.lastTime = c.lastTime.Add(-time.Hour)
		c.addTokens(40)
		for _, prefix := range []string{`{`, `{"host": "a", `} {
			if got, _ := readNumbers(t, prefix+joinLines(c.Lines...)[1:]); len(got) != len(c.Lines) || !slices.IsSorted(got) {
				t.Errorf("got the records %v, want them in order", got)
			}
		}
	})
	t.Run("a retry follows a restart", func(t *testing.T) {
		c := newChain("r1").start().addTokens(1)
		c.lastTime = c.lastTime.Add(time.Hour)
		lines := c.newProcess().start().Lines
		got, _ := readNumbers(t, joinLines(lines[0], lines[3], lines[1], lines[2]))
		if want := []uint64{1, 2, 3, 1}; !slices.Equal(got, want) {
			t.Errorf("got the records %v, want %v", got, want)
		}
	})
}

// The start record shares its line with a torn record, and is read during a wait.
func TestWaitKeepsStartAfterTornRecord(t *testing.T) {
	c := newChain("r1").start().addTokens(1)
	before := c.take()
	after := c.newProcess().start().addTokens(1).take()
	got, _ := readNumbers(t, joinLines(before[0], before[2])+before[2][:40]+joinLines(after...))
	if want := []uint64{1, 3, 1, 2, 3}; !slices.Equal(got, want) {
		t.Errorf("got the records %v, want %v", got, want)
	}
}
