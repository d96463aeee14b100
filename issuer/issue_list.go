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

// ErrPanic is wrapped by the error of a request during which Signet panicked. The error has the
// stack in its text, which is only for the log.
var ErrPanic = errors.New("panic")

// IssueResult is the result of one request of a list: either Response or Err is set.
type IssueResult struct {
	Response *Response
	Err      error // an *Error
}

// IssueList does what Issue does for several requests of one client. Each request succeeds or fails
// on its own. The results are in the order of the requests.
//
// At most Config.ListConcurrency requests are processed at the same time. Requests that are not done when
// the deadline of ctx passes fail with Unavailable. The others keep their results.
//
// IssueList returns an error, and no results, if the client may not issue tokens, or if ctx was
// cancelled because the client is gone. It then records that nobody got the tokens that were
// signed.
func (i *Issuer) IssueList(ctx context.Context, caller *Caller, requests []IssueRequest) ([]IssueResult, error) {
	if err := checkGrant(caller.Client, clients.GrantIssue); err != nil {
		return nil, i.metrics.refusal(string(clients.GrantIssue), err)
	}
	results := i.issueAll(ctx, caller, requests)
	if errors.Is(ctx.Err(), context.Canceled) {
		gone := fmt.Errorf("the client is gone: %w", context.Cause(ctx))
		i.withholdAll(caller, results, gone)
		return nil, asError(gone)
	}
	for index := range results {
		r := &results[index]
		r.Response, r.Err = i.counted(clients.GrantIssue, r.Response, r.Err)
	}
	return results, nil
}

// issueAll carries out the requests of a list in up to ListConcurrency goroutines.
func (i *Issuer) issueAll(ctx context.Context, caller *Caller, requests []IssueRequest) []IssueResult {
	results := make([]IssueResult, len(requests))
	var taken atomic.Int64 // how many requests the goroutines have taken
	var workers sync.WaitGroup
	for range min(len(requests), i.cfg.ListConcurrency) {
		workers.Go(func() {
			for {
				index := int(taken.Add(1) - 1)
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

// issueOne carries out one request of a list. It turns a panic into the error of that request,
// because a panic in a goroutine of our own would end the process.
func (i *Issuer) issueOne(ctx context.Context, caller *Caller, r IssueRequest) (result IssueResult) {
	defer func() {
		if p := recover(); p != nil {
			result = IssueResult{Err: fmt.Errorf("%w: %v\n%s", ErrPanic, p, debug.Stack())}
		}
	}()
	response, err := i.issue(ctx, caller, r)
	return IssueResult{Response: response, Err: err}
}

// withholdAll records that nobody gets the tokens of a list, and counts its requests as refused.
// The cause is that the client is gone.
func (i *Issuer) withholdAll(caller *Caller, results []IssueResult, cause error) {
	for _, r := range results {
		err := r.Err
		if r.Response != nil {
			i.withheld(caller, r.Response.token, cause)
			err = cause
		}
		_ = i.metrics.refusal(string(clients.GrantIssue), err)
	}
}
