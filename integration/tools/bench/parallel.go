package main

import (
	"context"
	"sync"
	"sync/atomic"
)

// inParallel calls do for each i from 0 to n-1, on several goroutines. It stops at the first error,
// and returns it.
func inParallel(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	const numWorkers = 16
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	var started atomic.Int64
	var workers sync.WaitGroup
	for range numWorkers {
		workers.Go(func() {
			for ctx.Err() == nil {
				i := int(started.Add(1)) - 1
				if i >= n {
					return
				}
				if err := do(ctx, i); err != nil {
					cancel(err)
				}
			}
		})
	}
	workers.Wait()
	return context.Cause(ctx)
}
