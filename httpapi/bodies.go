package httpapi

import (
	"container/list"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"signet/issuer"
)

// maxUntrackedBody is the size in bytes of the largest body that a bodyLimiter does not
// track. Nearly all bodies are smaller than this.
const maxUntrackedBody = 8 << 10

// A bodyLimiter bounds the total memory held by partially read request bodies. Sending a
// body slowly requires no credentials, so a few hosts could otherwise exhaust memory.
//
// When the limit is exceeded, the limiter evicts the oldest tracked body, which rarely
// belongs to a legitimate caller. Bodies from authenticated clients count toward the limit
// but are never evicted. The newest unauthenticated body is also exempt, so that earlier
// callers cannot lock out new ones.
type bodyLimiter struct {
	limit int64 // in bytes; zero means unlimited

	mu        sync.Mutex
	held      int64     // total size of tracked bodies
	evictable list.List // of *trackedBody, oldest first
}

type trackedBody struct {
	io.Reader

	limiter       *bodyLimiter
	w             http.ResponseWriter
	authenticated bool
	size          int64 // bytes read so far

	// Guarded by limiter.mu.

	element *list.Element // in limiter.evictable
	tracked int64         // bytes included in limiter.held; zero if untracked
	evicted bool
}

var errBodyTooSlow = &issuer.Error{
	Code:        issuer.Unavailable,
	Description: "too many large requests are arriving slowly, and this one was the oldest; retry and send the body without pausing",
	RetryAfter:  time.Second,
}

var errBodyEvicted = errors.New("request body evicted: partially read bodies exceed the memory limit")

func (b *trackedBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	b.size += int64(n)
	if b.limiter.limit > 0 && b.size > maxUntrackedBody && !b.limiter.track(b) {
		return n, errBodyEvicted
	}
	return n, err
}

// interrupt causes a blocked Read to fail. It must not be called after the response is
// sent.
func (b *trackedBody) interrupt() {
	past := time.Unix(1, 0)
	_ = http.NewResponseController(b.w).SetReadDeadline(past) // never fails over HTTP/1 or HTTP/2
}

// track accounts for the bytes read from b and evicts bodies as needed. It returns false
// if b has been evicted.
func (l *bodyLimiter) track(b *trackedBody) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if b.evicted {
		return false
	}

	if b.tracked == 0 && !b.authenticated {
		b.element = l.evictable.PushBack(b)
	}
	l.held += b.size - b.tracked
	b.tracked = b.size

	for l.held > l.limit && l.evictable.Len() > 1 {
		oldest, _ := l.evictable.Front().Value.(*trackedBody)
		l.untrack(oldest)
		oldest.evicted = true
		oldest.interrupt()
	}
	return !b.evicted
}

func (l *bodyLimiter) untrack(b *trackedBody) {
	l.held -= b.tracked
	b.tracked = 0
	if !b.authenticated {
		l.evictable.Remove(b.element)
	}
}

// finish stops tracking b, after which b is never interrupted. It returns false if b has
// been evicted.
func (l *bodyLimiter) finish(b *trackedBody) bool {
	if b.size <= maxUntrackedBody { // never tracked
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if b.tracked > 0 {
		l.untrack(b)
	}
	return !b.evicted
}
