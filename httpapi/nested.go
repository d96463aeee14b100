package httpapi

import (
	"net/url"
	"strings"
	"sync"
	"time"
)

// checkNestedParams looks for names such as scope[], audience[0] and
// authorization_details[0][type], under which axios and qs send the elements of an array. It
// reports whether one of them belongs to authorization_details.
//
// Signet ignores the others, because RFC 6749 section 3.2 requires that for unknown parameters
// and existing callers rely on it. It logs a warning, because the token then has the default
// scope or audience, which may be more than the caller wanted.
func (s *Server) checkNestedParams(c *call, params url.Values) (details bool) {
	for name := range params {
		end := strings.IndexAny(name, "[.") // both libraries can also write scope.0
		if end < 0 {
			continue
		}

		switch base := name[:end]; base {
		case "authorization_details":
			details = true
		case "scope", "audience", "resource":
			if s.nestedWarned.allow(c.caller.ID, base, time.Now()) {
				s.cfg.Logger.WarnContext(c.ctx, "ignoring a parameter that is sent as an array; the token may have the default scope or audience instead",
					"client_id", c.caller.ID, "parameter", sanitizeClientID(name),
					"remedy", "send scope as one space-separated string, and repeat audience or resource without brackets")
			}
		}
	}
	return details
}

// A warningLimiter allows one warning per hour for each client and parameter. It is safe for
// concurrent use.
type warningLimiter struct {
	mu   sync.Mutex
	last map[[2]string]time.Time
}

func (l *warningLimiter) allow(clientID, param string, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if last, ok := l.last[[2]string{clientID, param}]; ok && now.Sub(last) < time.Hour {
		return false
	}
	if l.last == nil {
		l.last = map[[2]string]time.Time{}
	}
	l.last[[2]string{clientID, strings.Clone(param)}] = now // do not retain the whole request body
	return true
}
