// Package reqtrace collects what the packages below the HTTP handler learn about a request:
// its token, its session, and where it waited. The results go only to the log and the metrics.
package reqtrace

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// Slow is the duration beyond which a request counts as slow.
const Slow = 100 * time.Millisecond

// A Trace describes one request. It is also the context that carries it, which saves each
// request an allocation.
//
// The methods that record something do nothing on a nil Trace. Waits may be added
// concurrently, but only the handler's goroutine may set the exported fields.
type Trace struct {
	context.Context //nolint:containedctx // the parent of this context

	Started time.Time // when the caller began to wait for the response
	TokenID string
	SID     string

	signWait, redisWait atomic.Int64 // nanoseconds
}

type contextKey struct{}

// New returns an empty Trace, which hides any Trace that parent carries.
func New(parent context.Context, started time.Time) *Trace {
	return &Trace{Context: parent, Started: started}
}

// From returns the Trace that ctx carries, or nil if ctx does not belong to a request.
func From(ctx context.Context) *Trace {
	t, _ := ctx.Value(contextKey{}).(*Trace)
	return t
}

// Value implements [context.Context].
func (t *Trace) Value(key any) any {
	if key == (contextKey{}) {
		return t
	}
	return t.Context.Value(key)
}

// SetTokenID records the jti of the token that was issued.
func (t *Trace) SetTokenID(id string) {
	if t != nil {
		t.TokenID = id
	}
}

// SetSID records the request's session. The ID must not come from an unverified token.
func (t *Trace) SetSID(sid string) {
	if t != nil {
		t.SID = sid
	}
}

// AddSignWait counts the time since start as spent waiting for Vault to create or verify a
// signature. Call it with defer.
func (t *Trace) AddSignWait(start time.Time) {
	if t != nil {
		t.signWait.Add(int64(time.Since(start)))
	}
}

// AddRedisWait is like AddSignWait for the time spent waiting for Redis.
func (t *Trace) AddRedisWait(start time.Time) {
	if t != nil {
		t.redisWait.Add(int64(time.Since(start)))
	}
}

// Waits returns the sums of the waits so far.
func (t *Trace) Waits() (sign, redis time.Duration) {
	return time.Duration(t.signWait.Load()), time.Duration(t.redisWait.Load())
}

// CanceledEarly reports whether err only says that the caller canceled a request that was not
// yet slow, as a browser does when it leaves a page. A later cancellation is a failure, because
// a frozen server causes nothing else if every caller gives up before Signet's own timeout.
// The result is false for a nil Trace.
func (t *Trace) CanceledEarly(err error) bool {
	return t != nil && errors.Is(err, context.Canceled) && t.Err() != nil && time.Since(t.Started) < Slow
}
