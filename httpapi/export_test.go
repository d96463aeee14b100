package httpapi

import (
	"context"
	"time"
)

// MaxUnverifiedLogouts is the capacity of the queue of logout tokens awaiting verification.
const MaxUnverifiedLogouts = maxUnverifiedLogouts

// Parsers exported for the fuzz tests.
var (
	ParseItem  = parseItem
	ParseBatch = parseBatch
)

func ParseForm(body string) (map[string][]string, error) {
	form, err := parseForm(body)
	return form, err
}

func ParseBasic(header string) (id, secret string, ok bool) {
	c, ok := parseBasic(header)
	return c.id, c.secret, ok
}

func SanitizeDescription(text string) string { return sanitizeDescription(text) }

type BatchLimiter = batchLimiter

func (l *batchLimiter) Acquire(client string) (release func(), err error) { return l.acquire(client) }

type WarningLimiter = warningLimiter

func (l *warningLimiter) Allow(now time.Time) bool { return l.allow("orders", now) }

// AgeMutualTLSConn makes the connection of ctx, which comes from MutualTLSContext, older by d.
func AgeMutualTLSConn(ctx context.Context, d time.Duration) {
	conn, _ := ctx.Value(mtlsConnKey{}).(*mtlsConn)
	conn.opened = conn.opened.Add(-d)
}
