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

// smallBody is the size in bytes up to which a body is not tracked. Nearly all are smaller.
const smallBody = 8 << 10

// A bodyLimiter bounds the total memory held by partially read request bodies. Sending a
// body slowly requires no credentials, so a few hosts could otherwise exhaust memory.
//
// Over the limit, it evicts the oldest tracked body, which rarely belongs to a legitimate
// caller. Bodies of authenticated clients count toward the limit but are never evicted.
// Neither is the newest unauthenticated body, so old callers cannot lock out new ones.
type bodyLimiter struct {
	limit int64 // in bytes; zero means unlimited

	mu       sync.Mutex
	held     int64     // total size of tracked bodies
	unproven list.List // of *trackedBody, oldest first
}

type unfinishedBody struct {
	io.Reader

	limiter  *bodyLimiter
	answer   http.ResponseWriter
	isProven bool
	size     int64 // bytes read so far

	// Guarded by limiter.mu.

	place   *list.Element // in limiter.evictable
	counted int64         // bytes included in limiter.held; zero if untracked
	ended   bool
}

var errNoMemory = &issuer.Error{
	Code:        issuer.Unavailable,
	Description: "too many large requests are arriving slowly, and this one was the slowest; retry and send the body without pausing",
	RetryAfter:  time.Second,
}

var errBodyEnded = errors.New("request body evicted: partially read bodies exceed the memory limit")

func (b *unfinishedBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	b.size += int64(n)
	if b.limiter.limit > 0 && b.size > smallBody && !b.limiter.count(b) {
		return n, errBodyEnded
	}
	return n, err
}

// interrupt fails a blocked Read. It must not be called after the response is sent.
func (b *unfinishedBody) stop() {
	longAgo := time.Unix(1, 0)
	_ = http.NewResponseController(b.answer).SetReadDeadline(longAgo) // never fails over HTTP/1 or HTTP/2
}

// track accounts for the bytes read from b and evicts bodies as needed. It reports false
// if b has been evicted.
func (l *bodyLimiter) count(b *unfinishedBody) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if b.ended {
		return false
	}
	if b.counted == 0 && !b.isProven {
		b.place = l.unproven.PushBack(b)
	}
	l.held += b.size - b.counted
	b.counted = b.size
	for l.held > l.limit && l.unproven.Len() > 1 {
		oldest, _ := l.unproven.Front().Value.(*unfinishedBody)
		l.forget(oldest)
		oldest.ended = true
		oldest.stop()
	}
	return !b.ended
}

func (l *bodyLimiter) forget(b *unfinishedBody) {
	l.held -= b.counted
	b.counted = 0
	if !b.isProven {
		l.unproven.Remove(b.place)
	}
}

// finish stops tracking b, after which b is never interrupted. It reports false if b has
// been evicted.
func (l *bodyLimiter) finish(b *unfinishedBody) bool {
	if b.size <= smallBody { // never tracked
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if b.counted > 0 {
		l.forget(b)
	}
	return !b.ended
}
