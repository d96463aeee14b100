package records_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"signet/admin/auditor/records"
	"signet/audit"
)

// batchesWith returns n batches, which are declared a minute apart. What is kept of a batch is its number.
func batchesWith(n int, begin time.Time) *records.Batches[uint64] {
	var bs records.Batches[uint64]
	for i := range n {
		number := uint64(i) + 1
		kept, _ := bs.Declare(1, number, begin.Add(time.Duration(i)*time.Minute))
		*kept = number
	}
	return &bs
}

func TestBatchesSettle(t *testing.T) {
	begin := time.Date(2026, 11, 27, 12, 0, 0, 0, time.UTC)
	bs := batchesWith(3, begin)
	if kept, isNew := bs.Declare(1, 2, begin); isNew || *kept != 2 {
		t.Errorf("another declaration of batch 2: new %t, kept %d", isNew, *kept)
	}
	if kept, isNew := bs.Declare(2, 2, begin); !isNew || *kept != 0 {
		t.Errorf("batch 2 of another chain: new %t, kept %d", isNew, *kept)
	}
	for _, want := range []bool{true, false} { // once
		if kept, ok := bs.Settle(1, 2); ok != want || ok && kept != 2 {
			t.Errorf("settled batch 2: %t, kept %d", ok, kept)
		}
	}
	if kept, isNew := bs.Declare(1, 4, begin); !isNew || *kept != 0 {
		t.Errorf("a new batch has what was kept of another: %d", *kept)
	}
}

func TestBatchesGiveUp(t *testing.T) {
	const bound = 8192 // may wait for their outcomes
	begin := time.Date(2026, 11, 27, 12, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		declared int
		now      time.Time
		want     int // given up batches
	}{
		"none waits":                      {declared: 0, now: records.Forever, want: 0},
		"all may still have outcomes":     {declared: 3, now: begin.Add(5 * time.Minute), want: 0},
		"two are older than five minutes": {declared: 3, now: begin.Add(6*time.Minute + time.Second), want: 2},
		"after the last record":           {declared: 3, now: records.Forever, want: 3},
		"too many":                        {declared: bound + 1, now: begin, want: 2}, // with room for the next
	} {
		t.Run(name, func(t *testing.T) {
			var want []uint64
			for i := range c.want {
				want = append(want, uint64(i)+1)
			}
			if got := slices.Collect(batchesWith(c.declared, begin).GiveUp(c.now)); !slices.Equal(got, want) {
				t.Errorf("given up: %d, want %d", got, want)
			}
		})
	}
}

func TestOutcomeOf(t *testing.T) {
	each := []audit.Outcome{audit.OutcomeIssued, audit.OutcomeDiscarded}
	for _, c := range []struct {
		all   audit.Outcome
		each  []audit.Outcome
		index uint64
		want  audit.Outcome
	}{
		{all: audit.OutcomeIssued, index: 1, want: audit.OutcomeIssued},
		{each: each, index: 0, want: audit.OutcomeIssued},
		{each: each, index: 1, want: audit.OutcomeDiscarded},
		{each: each, index: 2, want: ""}, // too few
	} {
		t.Run(fmt.Sprint(c.index, " of ", c.all, c.each), func(t *testing.T) {
			if got := records.OutcomeOf(c.all, c.each, c.index); got != c.want {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}
