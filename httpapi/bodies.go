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

// smallBody is how many bytes an unfinished body may have without being counted. Nearly all requests are shorter.
const smallBody = 8 << 10

// bodyLimiter limits how many bytes the unfinished bodies of all requests hold together. A caller needs no credentials
// to send a body slowly, so without a limit a few computers could fill the memory.
//
// If there are too many bytes, the limiter ends the body that has been counted longest. An honest caller sends its
// body quickly, and is hardly ever that one. Bodies of clients that have authenticated are counted and never ended.
// Neither is the newest of the others, so that there is room for new callers whatever the old ones do.
type bodyLimiter struct {
	limit int64 // 0 = no limit

	mu       sync.Mutex
	held     int64     // how many bytes all counted bodies have
	unproven list.List // each counted *unfinishedBody that may be ended, the oldest first
}

type unfinishedBody struct {
	io.Reader

	limiter  *bodyLimiter
	answer   http.ResponseWriter
	isProven bool  // its sender has authenticated
	size     int64 // how many bytes have been read

	// The fields below belong to the limiter's mutex.

	place   *list.Element // in bodyLimiter.unproven
	counted int64         // how many bytes of it are in bodyLimiter.held; 0 = it is not counted
	ended   bool          // by the limiter
}

var errNoMemory = &issuer.Error{
	Code:        issuer.Unavailable,
	Description: "too many large requests arrive slowly, and this was the slowest: repeat it, and send the body without a pause",
	RetryAfter:  time.Second,
}

var errBodyEnded = errors.New("the body was ended, because unfinished bodies hold too much memory")

func (b *unfinishedBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	b.size += int64(n)
	if b.limiter.limit > 0 && b.size > smallBody && !b.limiter.count(b) {
		return n, errBodyEnded
	}
	return n, err
}

// stop makes a Read fail that waits for the sender. It must not be called after the request was answered.
func (b *unfinishedBody) stop() {
	longAgo := time.Unix(1, 0)
	_ = http.NewResponseController(b.answer).SetReadDeadline(longAgo) // never fails for a request over HTTP/1 or HTTP/2
}

// false = the body was ended, now or earlier.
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

// After finish, the limiter does not call stop any more. false = the body was ended before.
func (l *bodyLimiter) finish(b *unfinishedBody) bool {
	if b.size <= smallBody { // it was never counted
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if b.counted > 0 {
		l.forget(b)
	}
	return !b.ended
}
