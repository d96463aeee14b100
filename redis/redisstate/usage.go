package redisstate

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/redis/go-redis/v9"

	"signet/internal/wait"
	"signet/signer"
)

// KIDUse holds the usage statistics for a kid.
type KIDUse struct {
	Issued       int64
	Introspected int64
	Fetched      int64 // JWKS responses that included the kid
	// LastIssued and LastIntrospected have millisecond precision. Each is the zero time if
	// there has been no such use.
	LastIssued, LastIntrospected time.Time
}

// KIDUses aggregates kid usage across all replicas.
type KIDUses struct{ namespace }

// key returns the name of the Redis hash that holds kid's counts and last-use times.
func (u *KIDUses) key(kid string) string { return u.prefix + "kid:" + kid }

// usageTTL is how long a kid's counts are kept after its last use: the maximum key lifetime
// of two years, plus a month.
const usageTTL = (17520 + 720) * time.Hour

var addUseScript = redis.NewScript(hashEvenIfFull + `
-- KEYS[1]: the kid's key. ARGV[1]: TTL in ms. ARGV[2..4]: issued, introspected, fetched.
-- ARGV[5..6]: last issued and last introspected, in ms (0 for never).
local counts, times = {'issued', 'introspected', 'fetched'}, {'last_issued', 'last_introspected'}
for i, field in ipairs(counts) do redis.call('HINCRBY', KEYS[1], field, ARGV[i + 1]) end
for i, field in ipairs(times) do
  local before = tonumber(redis.call('HGET', KEYS[1], field) or '0') or 0
  if tonumber(ARGV[i + 4]) > before then redis.call('HSET', KEYS[1], field, ARGV[i + 4]) end
end
redis.call('PEXPIRE', KEYS[1], ARGV[1])
return 1`)

// Add adds the counts in delta to the stored counts for kid. The stored last-use times
// never move backward.
func (u *KIDUses) Add(ctx context.Context, kid string, delta KIDUse) error {
	args := []any{
		usageTTL.Milliseconds(), delta.Issued, delta.Introspected, delta.Fetched,
		// The zero time is before 1970, so its Unix time is negative. Clamp it to 0.
		max(0, delta.LastIssued.UnixMilli()), max(0, delta.LastIntrospected.UnixMilli()),
	}
	return unavailable("storing kid usage", addUseScript.Run(ctx, u.client, []string{u.key(kid)}, args...).Err())
}

// Read returns the usage of the given kids, omitting any that were never used.
func (u *KIDUses) Read(ctx context.Context, kids ...string) (map[string]KIDUse, error) {
	uses := make(map[string]KIDUse, len(kids))
	// Read the kids one at a time, since each may be on a different cluster node.
	for _, kid := range kids {
		fields := u.client.HGetAll(ctx, u.key(kid))
		if err := fields.Err(); err != nil {
			return nil, unavailable("reading kid usage", err)
		}

		var stored struct {
			Issued           int64 `redis:"issued"`
			Introspected     int64 `redis:"introspected"`
			Fetched          int64 `redis:"fetched"`
			LastIssued       int64 `redis:"last_issued"`
			LastIntrospected int64 `redis:"last_introspected"`
		}
		if err := fields.Scan(&stored); err != nil {
			// Do not wrap Scan's error. It quotes the raw value, which could contain
			// terminal escape sequences.
			return nil, fmt.Errorf("the Redis hash %s contains a non-numeric count; delete it with DEL to reset the counts", u.key(kid))
		}

		if len(fields.Val()) > 0 {
			uses[kid] = KIDUse{
				Issued:           stored.Issued,
				Introspected:     stored.Introspected,
				Fetched:          stored.Fetched,
				LastIssued:       timeFromMillis(stored.LastIssued),
				LastIntrospected: timeFromMillis(stored.LastIntrospected),
			}
		}
	}
	return uses, nil
}

func timeFromMillis(ms int64) time.Time {
	if ms <= 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}

const (
	// removedKeyRetention is how long a removed key's counts and metrics are kept, so that
	// Prometheus can scrape the final values.
	removedKeyRetention = time.Hour
	// finalFlushTimeout bounds the flush at shutdown.
	finalFlushTimeout = 2 * time.Second
)

// UseCounterConfig configures [NewUseCounter].
type UseCounterConfig struct {
	// VerificationKey looks up a key by kid. It returns false for a retired or revoked key,
	// whose counts can then be dropped. It is required.
	VerificationKey func(kid string) (signer.Key, bool)
	// Add stores a batch of counts, and is normally [KIDUses.Add]. It is required.
	Add        func(ctx context.Context, kid string, delta KIDUse) error
	Interval   time.Duration         // time between flushes; required
	Logger     *slog.Logger          // defaults to slog.Default()
	Registerer prometheus.Registerer // optional
}

// A UseCounter counts this replica's uses of each kid (tokens issued, tokens introspected
// and JWKS responses) and periodically adds them to the totals in Redis. The totals show
// operators when a new key has taken over from the old one.
//
// The totals are approximate. A lost Redis response can cause the same uses to be added
// twice, and a killed process loses its unflushed counts.
//
// All methods except Run are safe for concurrent use.
type UseCounter struct {
	cfg                           UseCounterConfig
	issued, introspected, fetched *prometheus.CounterVec

	mu     sync.Mutex
	counts map[string]*keyCount // by kid
}

// keyCount holds this replica's counts for one kid.
type keyCount struct {
	labels    []string  // metric labels: ring, version and kid
	pending   KIDUse    // unflushed counts and last-use times
	removedAt time.Time // zero while the key exists
}

func (k *keyCount) flushed() bool {
	return k.pending.Issued+k.pending.Introspected+k.pending.Fetched == 0
}

// NewUseCounter returns a counter. The caller must call Run.
func NewUseCounter(cfg UseCounterConfig) *UseCounter {
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	factory := promauto.With(cfg.Registerer)
	// The kid label has low cardinality, because a key's series are dropped an hour after
	// the key is removed.
	counter := func(name, help string) *prometheus.CounterVec {
		return factory.NewCounterVec(prometheus.CounterOpts{Name: "signet_kid_" + name, Help: help}, []string{"ring", "version", "kid"})
	}
	return &UseCounter{
		cfg:          cfg,
		counts:       map[string]*keyCount{},
		issued:       counter("tokens_issued_total", "Access tokens issued, by signing key version."),
		introspected: counter("introspections_total", "Introspections of tokens with a valid signature, by signing key version."),
		fetched:      counter("jwks_fetches_total", "JWKS responses (200 or 304) that included this key version."),
	}
}

// Issued counts a token issued with key.
func (c *UseCounter) Issued(key signer.Key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	count := c.countOf(&key)
	c.issued.WithLabelValues(count.labels...).Inc()
	count.pending.Issued++
	count.pending.LastIssued = time.Now()
}

// Introspected counts an introspection of a token signed with key. The caller must have
// verified the signature, since a forged token can name any kid.
func (c *UseCounter) Introspected(key signer.Key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	count := c.countOf(&key)
	c.introspected.WithLabelValues(count.labels...).Inc()
	count.pending.Introspected++
	count.pending.LastIntrospected = time.Now()
}

// Fetched records that a JWKS response included the given keys. Keys that do not belong to
// a ring are not counted.
func (c *UseCounter) Fetched(keys []signer.Key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range keys {
		if keys[i].Ring == "" { // from keys.cache_file or a former issuer
			continue
		}
		count := c.countOf(&keys[i])
		c.fetched.WithLabelValues(count.labels...).Inc()
		count.pending.Fetched++
	}
}

// countOf returns the counts for key, creating them if necessary. c.mu must be held.
func (c *UseCounter) countOf(key *signer.Key) *keyCount {
	if count := c.counts[key.KID]; count != nil {
		return count
	}
	count := &keyCount{labels: []string{key.Ring, strconv.Itoa(key.Version), key.KID}}
	c.counts[key.KID] = count
	// Start each series at 0; otherwise Prometheus's increase() would miss the first use.
	c.issued.WithLabelValues(count.labels...)
	c.introspected.WithLabelValues(count.labels...)
	if !key.Algorithm.Symmetric() { // symmetric keys are not in the JWKS
		c.fetched.WithLabelValues(count.labels...)
	}
	return count
}

// Run flushes the counts at the configured interval until ctx is done, and once more on
// exit. Counting continues while Redis is unavailable. Run always returns nil.
func (c *UseCounter) Run(ctx context.Context) error {
	outage := wait.Outage{
		FailureMessage:  "cannot store kid usage counts; will retry",
		RecoveryMessage: "resumed storing kid usage counts",
	}
	for wait.Sleep(ctx, c.cfg.Interval) {
		outage.LogChange(ctx, c.cfg.Logger, c.flush(ctx))
		c.dropRemovedKeys()
	}
	flushCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalFlushTimeout)
	defer cancel()
	if err := c.flush(flushCtx); err != nil {
		c.cfg.Logger.WarnContext(flushCtx, "kid usage counts are incomplete because the final flush failed", "error", err)
	}
	return nil
}

// flush stores the pending counts. It stops at the first error, since the remaining kids
// would fail too, and keeps the unstored counts for the next flush.
func (c *UseCounter) flush(ctx context.Context) error {
	c.mu.Lock()
	deltas := map[string]KIDUse{}
	for kid, count := range c.counts {
		if !count.flushed() {
			deltas[kid] = count.pending
		}
	}
	c.mu.Unlock()

	for kid, delta := range deltas {
		if err := c.cfg.Add(ctx, kid, delta); err != nil {
			return fmt.Errorf("storing counts for kid %s: %w", kid, err)
		}

		c.mu.Lock()
		pending := &c.counts[kid].pending // may have grown during Add
		pending.Issued -= delta.Issued
		pending.Introspected -= delta.Introspected
		pending.Fetched -= delta.Fetched
		c.mu.Unlock()
	}
	return nil
}

// dropRemovedKeys drops a key's counts and metrics once the key has been gone for
// removedKeyRetention and its counts have been flushed.
func (c *UseCounter) dropRemovedKeys() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for kid, count := range c.counts {
		_, exists := c.cfg.VerificationKey(kid)
		switch {
		case exists:
			count.removedAt = time.Time{}
		case count.removedAt.IsZero():
			count.removedAt = time.Now()
		case time.Since(count.removedAt) >= removedKeyRetention && count.flushed():
			delete(c.counts, kid)
			for _, counter := range []*prometheus.CounterVec{c.issued, c.introspected, c.fetched} {
				counter.DeleteLabelValues(count.labels...)
			}
		}
	}
}
