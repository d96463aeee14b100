package records_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/records"
)

// newBatches returns n pending batches that start one minute apart. Each batch stores its
// own number as its state.
func newBatches(n int, start time.Time) *records.Batches[uint64] {
	var bs records.Batches[uint64]
	for i := range n {
		number := uint64(i) + 1
		state, _ := bs.AddIntent(1, number, start.Add(time.Duration(i)*time.Minute))
		*state = number
	}
	return &bs
}

func TestBatchesSettle(t *testing.T) {
	start := time.Date(2026, 11, 27, 12, 0, 0, 0, time.UTC)
	bs := newBatches(3, start)
	if state, isNew := bs.AddIntent(1, 2, start); isNew || *state != 2 {
		t.Errorf("second intent record of batch 2: isNew = %t, state = %d; want false, 2", isNew, *state)
	}
	if state, isNew := bs.AddIntent(2, 2, start); !isNew || *state != 0 {
		t.Errorf("batch 2 of another chain: isNew = %t, state = %d; want true, 0", isNew, *state)
	}
	for _, want := range []bool{true, false} { // only the first call succeeds
		if state, ok := bs.Settle(1, 2); ok != want || ok && state != 2 {
			t.Errorf("Settle(batch 2) returned unexpected results: ok = %t, state = %d", ok, state)
		}
	}
	if state, isNew := bs.AddIntent(1, 4, start); !isNew || *state != 0 {
		t.Errorf("new batch has state %d, want 0", *state)
	}
}

func TestBatchesExpire(t *testing.T) {
	const maxPending = 8192 // limit on the number of pending batches
	start := time.Date(2026, 11, 27, 12, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		batches int
		now     time.Time
		want    int // number of expired batches
	}{
		"empty":                               {batches: 0, now: records.Forever, want: 0},
		"none expired":                        {batches: 3, now: start.Add(5 * time.Minute), want: 0},
		"two batches older than five minutes": {batches: 3, now: start.Add(6*time.Minute + time.Second), want: 2},
		"after the last record":               {batches: 3, now: records.Forever, want: 3},
		"too many pending batches":            {batches: maxPending + 1, now: start, want: 2}, // the excess batch expires, plus one to make room for the next
	} {
		t.Run(name, func(t *testing.T) {
			var want []uint64
			for i := range c.want {
				want = append(want, uint64(i)+1)
			}
			if got := slices.Collect(newBatches(c.batches, start).Expire(c.now)); !slices.Equal(got, want) {
				t.Errorf("got expired batches %d, want %d", got, want)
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
		{each: each, index: 2, want: ""}, // out of range
	} {
		t.Run(fmt.Sprint(c.index, " of ", c.all, c.each), func(t *testing.T) {
			if got := records.OutcomeOf(c.all, c.each, c.index); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
