package records_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/testutil/expect"
)

// unsorted returns a file that is too large to be sorted by time.
func unsorted(parts ...[]string) string {
	return strings.Repeat(strings.Repeat("x", 1024)+"\n", 1024) + joinLines(slices.Concat(parts...)...)
}

func TestDoubtIsNotAProblem(t *testing.T) {
	for name, c := range map[string]struct {
		step   time.Duration
		doubts int
	}{
		"restart":                         {},
		"restart with the clock set back": {step: -time.Hour, doubts: 1},
	} {
		t.Run(name, func(t *testing.T) {
			r1 := fiveTokens()
			r1.lastTime = r1.lastTime.Add(c.step)
			got := readTexts(t, unsorted(r1.newProcess().start().addTokens(2).Lines[3:]))
			s := got.summary
			if len(got.problems) != 0 {
				t.Errorf("got %d problems, want 0: %+v", len(got.problems), got.problems)
			}
			if len(s.Doubts) != c.doubts {
				t.Errorf("got %d doubts, want %d: %+v", len(s.Doubts), c.doubts, s.Doubts)
			}
			expect.Equal(t, "Replicas[0].Intact", s.Replicas[0].Intact, true)
		})
	}
}

// Outcomes beyond the limit cannot be evaluated, so they are in doubt for as long as they last.
func TestTooManySecondOutcomes(t *testing.T) {
	t.Parallel()
	r1 := fiveTokens()
	for range 10_002 {
		r1.add(audit.Record{Event: audit.EventBatch, Batch: 2, Items: 1, Outcome: audit.OutcomeUnknown})
	}
	got := readTexts(t, joinLines(r1.Lines...))
	doubts := got.summary.Doubts
	if len(got.problems) != 0 || len(doubts) != 1 {
		t.Fatalf("got %d problems and %d doubts, want one doubt", len(got.problems), len(doubts))
	}
	if d := doubts[0]; !d.First.Equal(r1.lastTime.Add(-time.Second)) || !d.Time.Equal(r1.lastTime) {
		t.Errorf("got a doubt from %s to %s, want the times of the last two records", d.First, d.Time)
	}
}
