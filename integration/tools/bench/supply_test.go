package main

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"signet/testutil/expect"
)

func TestSupplyGrowsAndNeverRepeatsARequest(t *testing.T) {
	t.Parallel()
	var created atomic.Int64
	s := &supply{size: 4, newRequest: func() ([]byte, error) { return fmt.Append(nil, created.Add(1)), nil }}
	sent := map[string]bool{}

	for i, round := range []struct{ calls, wantCreated, wantSent int }{
		{calls: 3, wantCreated: 4, wantSent: 3},
		{calls: 4, wantCreated: 7, wantSent: 7},   // one request was left
		{calls: 6, wantCreated: 11, wantSent: 11}, // runs out
		{calls: 8, wantCreated: 19, wantSent: 19},
	} {
		if err := s.refill(t.Context()); err != nil {
			t.Fatal(err)
		}
		for range round.calls {
			if request, err := s.next(); !errors.Is(err, errExhausted) {
				sent[string(request)] = true
			}
		}

		expect.Equal(t, fmt.Sprint("requests created by round ", i), int(created.Load()), round.wantCreated)
		expect.Equal(t, fmt.Sprint("different requests sent by round ", i), len(sent), round.wantSent)
	}
}
