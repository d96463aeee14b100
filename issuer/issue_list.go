package issuer

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"

	"signet/clients"
)

// ErrPanic indicates that a request panicked. An error that wraps ErrPanic includes the
// stack trace, so it may be logged but must not be sent to the client.
var ErrPanic = errors.New("panic")

// An IssueResult is the outcome of one of the requests passed to [Issuer.IssueList].
// Exactly one field is set.
type IssueResult struct {
	Response *Response
	Err      error // an *Error
}

// IssueList is like Issue, but it handles a list of requests and processes up to
// Config.ListConcurrency of them at a time. The results are in the same order as the
// requests, and each request succeeds or fails independently. Requests that are unfinished
// at ctx's deadline fail with Unavailable.
//
// IssueList itself fails if the client lacks the issue grant or ctx is canceled. On
// cancellation, any tokens that were already signed are recorded as undelivered.
func (i *Issuer) IssueList(ctx context.Context, caller *Caller, requests []IssueRequest) ([]IssueResult, error) {
	if err := checkGrant(caller.Client, clients.GrantIssue); err != nil {
		return nil, i.metrics.reject(ctx, string(clients.GrantIssue), err)
	}
	results := i.issueAll(ctx, caller, requests)
	if errors.Is(ctx.Err(), context.Canceled) {
		canceled := fmt.Errorf("client canceled the request: %w", context.Cause(ctx))
		i.discardAll(ctx, caller, results, canceled)
		return nil, asError(canceled)
	}
	for index := range results {
		r := &results[index]
		r.Response, r.Err = i.observe(ctx, clients.GrantIssue, r.Response, r.Err)
	}
	return results, nil
}

func (i *Issuer) issueAll(ctx context.Context, caller *Caller, requests []IssueRequest) []IssueResult {
	results := make([]IssueResult, len(requests))
	var next atomic.Int64 // index of the next request
	var workers sync.WaitGroup
	for range min(len(requests), i.cfg.ListConcurrency) {
		workers.Go(func() {
			for {
				index := int(next.Add(1) - 1)
				if index >= len(requests) {
					return
				}
				results[index] = i.issueOne(ctx, caller, requests[index])
			}
		})
	}
	workers.Wait()
	return results
}

// issueOne handles one request in a list. It converts a panic to an error, because an
// unrecovered panic in a worker goroutine would crash the process.
func (i *Issuer) issueOne(ctx context.Context, caller *Caller, r IssueRequest) (result IssueResult) {
	defer func() {
		if p := recover(); p != nil {
			result = IssueResult{Err: fmt.Errorf("%w: %v\n%s", ErrPanic, p, debug.Stack())}
		}
	}()
	response, err := i.issue(ctx, caller, r)
	return IssueResult{Response: response, Err: err}
}

// discardAll handles the results of a canceled IssueList call. It records each signed token
// as undelivered and rejects every request.
func (i *Issuer) discardAll(ctx context.Context, caller *Caller, results []IssueResult, cause error) {
	for _, r := range results {
		err := r.Err
		if r.Response != nil {
			i.recordUndelivered(caller, r.Response.token, cause)
			err = cause
		}
		_ = i.metrics.reject(ctx, string(clients.GrantIssue), err)
	}
}
