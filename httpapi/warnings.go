package httpapi

import (
	"sync"
	"time"
)

// A warningLimiter allows one warning per hour for each client. It is safe for concurrent use.
type warningLimiter struct {
	mu   sync.Mutex
	last map[string]time.Time
}

func (l *warningLimiter) allow(clientID string, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if last, ok := l.last[clientID]; ok && now.Sub(last) < time.Hour {
		return false
	}
	if l.last == nil {
		l.last = map[string]time.Time{}
	}
	l.last[clientID] = now
	return true
}
