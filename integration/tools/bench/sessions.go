package main

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/refresh"
)

// Targets for the benchmark's "sessions" section, in bytes of Redis memory.
const (
	maxSessionBytes = 600
	// maxSessionGrowth is small because a refresh replaces the session record with a record
	// of the same size.
	maxSessionGrowth = 16
)

const (
	manyRefreshes   = 1_000      // how many times one session is refreshed to measure its growth
	sampledSessions = 500        // how many sessions are listed, refreshed and logged out
	clientID        = "webshop1" // the client that owns every session
)

// A sessionStat is a row in the table of session results.
type sessionStat struct {
	Name string `json:"name"`
	// Unit is "bytes" or "ns".
	Unit    string  `json:"unit"`
	Median  float64 `json:"median"`
	Worst   float64 `json:"worst"`
	Samples int     `json:"tries"`
	// Limit is the largest acceptable value, or zero if the row has no target.
	Limit float64 `json:"at_most,omitempty"`
}

// A sessionBench measures how much Redis memory a session uses and how long session
// operations take when Redis holds many sessions.
type sessionBench struct {
	redis  *redis.Client
	store  *refresh.Store
	n      int                     // number of sessions
	tokens [sampledSessions]string // latest refresh tokens
	sids   [sampledSessions]string
	stats  []sessionStat
}

// benchSessions runs the "sessions" section. It stores n sessions in the Redis server at
// addr.
func benchSessions(ctx context.Context, addr string, n int, progress io.Writer) ([]sessionStat, error) {
	const timeout = 30 * time.Second // long, so that slow operations are measured, not aborted
	client := redis.NewClient(&redis.Options{Addr: addr, MaxRetries: -1, DialTimeout: timeout, ReadTimeout: timeout, WriteTimeout: timeout})
	defer client.Close() //nolint:errcheck // nothing is left to be sent
	store := refresh.New(refresh.Config{
		Redis: client, Keys: fixedKey{}, Timeout: timeout, Logger: slog.New(slog.DiscardHandler),
		Grace: 30 * time.Second,
		// Keep sessions and tombstones from expiring during the run.
		Idle: time.Hour, Absolute: time.Hour, TombstoneTTL: time.Hour,
	})
	b := &sessionBench{redis: client, store: store, n: n}
	_, _ = fmt.Fprintf(progress, "storing %d sessions ...\n", n)
	before, err := b.usedMemory(ctx)
	if err != nil {
		return nil, err
	}
	if err := inParallel(ctx, n, b.createSession); err != nil {
		return nil, err
	}
	after, err := b.usedMemory(ctx)
	if err != nil {
		return nil, err
	}
	b.addBytes(fmt.Sprintf("total Redis memory per session, with %d sessions", n), (after-before)/float64(n), 0)
	_, _ = fmt.Fprintln(progress, "refreshing, listing and revoking sessions ...")
	if err := b.measureMemory(ctx); err != nil {
		return nil, err
	}
	if err := b.measureLatencies(ctx); err != nil {
		return nil, err
	}
	return b.stats, nil
}

// fixedKey is a constant refresh token MAC key, used instead of the key in Vault. The
// source of the key does not affect the results.
type fixedKey struct{}

func (fixedKey) MayMove(int, int) bool { return false }

func (fixedKey) Current() (int, []byte, error) { return 1, make([]byte, 32), nil }

func (fixedKey) Secret(_ context.Context, version int) ([]byte, bool, error) {
	return make([]byte, 32), version == 1, nil
}

// usedMemory returns Redis's total memory usage.
func (b *sessionBench) usedMemory(ctx context.Context) (bytes float64, err error) {
	info, err := b.redis.InfoMap(ctx, "memory").Result()
	if err == nil {
		_, err = fmt.Sscan(info["Memory"]["used_memory"], &bytes)
	}
	if err != nil {
		return 0, fmt.Errorf("reading Redis memory usage (the embedded Redis does not report it; install redis-server): %w", err)
	}
	return bytes, nil
}

// subjectName returns the subject of the ith session. Each subject has one session.
func subjectName(i int) string { return fmt.Sprintf("user:%016d", i) }

// createSession creates the ith session, with fields of typical length. It uses Signet's own
// session store, so that the data in Redis is the same as in production.
func (b *sessionBench) createSession(ctx context.Context, i int) error {
	family := refresh.NewFamily()
	token, session, err := b.store.Create(ctx, family, refresh.Session{
		ClientID: clientID, Subject: subjectName(i), Scope: "openid profile mail orders:get",
		Audience: []string{"https://api.example.com/orders"}, Label: "Firefox 131 on Linux", AuthTime: time.Now(),
	})
	if err != nil {
		return fmt.Errorf("logging in: %w", err)
	}
	if i < sampledSessions {
		b.tokens[i] = token
		b.sids[i] = session.SID
	}
	return nil
}

// measureMemory records the size of the first session after one refresh, and again after
// manyRefreshes refreshes.
func (b *sessionBench) measureMemory(ctx context.Context) error {
	if err := b.refresh(ctx, 0); err != nil {
		return err
	}
	initialSize, err := b.sessionMemory(ctx)
	if err != nil {
		return err
	}
	for range manyRefreshes - 1 {
		if err := b.refresh(ctx, 0); err != nil {
			return err
		}
	}
	finalSize, err := b.sessionMemory(ctx)
	if err != nil {
		return err
	}
	b.addBytes("session size after 1 refresh", initialSize, maxSessionBytes)
	b.addBytes(fmt.Sprintf("session size after %d refreshes", manyRefreshes), finalSize, maxSessionBytes)
	b.addBytes("growth since the first refresh", finalSize-initialSize, maxSessionGrowth)
	return nil
}

// sessionMemory returns the size of the first session's record plus its share of the
// subject and client indexes.
func (b *sessionBench) sessionMemory(ctx context.Context) (bytes float64, err error) {
	for key, sessions := range map[string]int{
		"signet:s:" + b.sids[0]:                   1,
		"signet:u:" + indexSuffix(subjectName(0)): 1,
		"signet:c:" + indexSuffix(clientID):       b.n,
	} {
		// SAMPLES 0 makes Redis count every element instead of estimating.
		const allElements = 0
		n, err := b.redis.MemoryUsage(ctx, key, allElements).Result()
		if err != nil {
			return 0, fmt.Errorf("reading the memory usage of %s: %w", key, err)
		}
		bytes += float64(n) / float64(sessions)
	}
	return bytes, nil
}

// indexSuffix returns the suffix of a subject's or client's index key.
func indexSuffix(name string) string {
	sum := sha256.Sum256([]byte(name))
	return "{" + base64.RawURLEncoding.EncodeToString(sum[:])[:22] + "}"
}

func (b *sessionBench) refresh(ctx context.Context, i int) error {
	attempt, err := b.store.Check(ctx, b.tokens[i], clientID, "")
	if err != nil {
		return err
	}
	token, _, err := b.store.Commit(ctx, attempt)
	if err != nil {
		return err
	}
	b.tokens[i] = token
	return nil
}

// list fetches the first page of owner's sessions. An empty page is an error.
func (b *sessionBench) list(ctx context.Context, owner refresh.Owner) error {
	sessions, _, err := b.store.List(ctx, refresh.ListRequest{Owner: owner})
	if err != nil {
		return err
	}
	if len(sessions) == 0 {
		return fmt.Errorf("no sessions listed for %+v", owner)
	}
	return nil
}

// logOut revokes the sessions of the ith subject, who must have exactly one.
func (b *sessionBench) logOut(ctx context.Context, i int) error {
	revoked, _, err := b.store.RevokeAll(ctx, refresh.Owner{Subject: subjectName(i)})
	if err != nil {
		return err
	}
	if revoked != 1 {
		return fmt.Errorf("subject %s had %d sessions, want 1", subjectName(i), revoked)
	}
	return nil
}

// measureLatencies records the median and worst latency of each operation over the sampled
// sessions.
func (b *sessionBench) measureLatencies(ctx context.Context) error {
	for _, operation := range []struct {
		name string
		run  func(i int) error
	}{
		{
			name: "list a subject's only session",
			run:  func(i int) error { return b.list(ctx, refresh.Owner{Subject: subjectName(i)}) },
		},
		{
			name: fmt.Sprintf("list the first page of a client's %d sessions", b.n),
			run:  func(int) error { return b.list(ctx, refresh.Owner{ClientID: clientID}) },
		},
		{name: "refresh (Check and Commit)", run: func(i int) error { return b.refresh(ctx, i) }},
		// Logging out must come last, because it revokes the sessions that the other
		// operations use.
		{name: "log out a subject with 1 session", run: func(i int) error { return b.logOut(ctx, i) }},
	} {
		var times []time.Duration
		for i := range sampledSessions {
			start := time.Now()
			if err := operation.run(i); err != nil {
				return fmt.Errorf("%s: %w", operation.name, err)
			}
			times = append(times, time.Since(start))
		}
		slices.Sort(times)
		b.stats = append(b.stats, sessionStat{
			Name: operation.name, Unit: "ns", Samples: len(times),
			Median: float64(times[len(times)/2]), Worst: float64(times[len(times)-1]),
		})
	}
	return nil
}

// addBytes records a size and its limit. A limit of zero means that there is no target.
func (b *sessionBench) addBytes(name string, bytes, limit float64) {
	b.stats = append(b.stats, sessionStat{Name: name, Unit: "bytes", Median: bytes, Worst: bytes, Samples: 1, Limit: limit})
}

// printSessionStats writes the results table. The returned error lists every missed target.
func printSessionStats(out io.Writer, stats []sessionStat) error {
	var errs []error
	w := newTable(out, 0)
	_, _ = fmt.Fprintln(w, "\nsessions in Redis\tmedian\tworst\tsamples\ttarget\t")
	for i := range stats {
		stat := &stats[i]
		format := formatNanos
		if stat.Unit == "bytes" {
			format = func(n float64) string { return fmt.Sprintf("%.0f bytes", n) }
		}
		target := ""
		if stat.Limit > 0 {
			tooLarge := stat.Worst > stat.Limit
			target = "<= " + format(stat.Limit) + missedMark(tooLarge)
			if tooLarge {
				errs = append(errs, fmt.Errorf("%w: %s is %s, want at most %s", errMissed, stat.Name, format(stat.Worst), format(stat.Limit)))
			}
		}
		_, _ = fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%s\t\n", stat.Name, format(stat.Median), format(stat.Worst), stat.Samples, target)
	}
	return errors.Join(append(errs, w.Flush())...)
}
