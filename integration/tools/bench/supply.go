package main

import (
	"context"
	"errors"
	"sync/atomic"
)

// initialSupply is small enough that even a slow machine sends a request within a few rounds. An ID
// token can start a session for only ten minutes.
const initialSupply = 2048

var errExhausted = errors.New("the round ran out of prepared requests")

// A supply holds single-use requests that are too expensive to create during a round.
type supply struct {
	size       int // how many requests a round starts with
	newRequest func() ([]byte, error)

	requests [][]byte     // oldest first
	taken    atomic.Int64 // calls of next since the last refill
}

// refill replaces the requests that the last round took, and doubles the size if it ran out.
func (s *supply) refill(ctx context.Context) error {
	taken := int(s.taken.Swap(0))
	if taken > len(s.requests) {
		s.size *= 2
	}
	unused := s.requests[min(taken, len(s.requests)):]

	s.requests = make([][]byte, s.size)
	fresh := s.requests[copy(s.requests, unused):]
	return inParallel(ctx, len(fresh), func(_ context.Context, i int) (err error) {
		fresh[i], err = s.newRequest()
		return err
	})
}

// next returns an unused request, or errExhausted. It is safe for concurrent use between refills.
func (s *supply) next() ([]byte, error) {
	n := int(s.taken.Add(1))
	if n > len(s.requests) {
		return nil, errExhausted
	}
	return s.requests[n-1], nil
}
