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

	"signet/internal/waiting"
	"signet/signer"
)

// KIDUse says how often a kid was used, and when last.
type KIDUse struct {
	Issued       int64
	Introspected int64
	Fetched      int64 // the answers with a JWK set that had the kid
	// LastIssued and LastIntrospected are in whole milliseconds; zero = never.
	LastIssued, LastIntrospected time.Time
}

// KIDUses has the uses of each kid, added up over all replicas.
type KIDUses struct{ namespace }

// The value is a hash of counts and times.
func (u *KIDUses) key(kid string) string { return u.prefix + "kid:" + kid }

// usesKept is how long the counts of an unused kid are kept: the longest life of a key, which is two years,
// and a month more.
const usesKept = (17520 + 720) * time.Hour

var addUseScript = redis.NewScript(`
-- KEYS[1] the kid's key   ARGV[1] how long to remember it, in ms
-- ARGV[2..4] issued, introspected, fetched   ARGV[5..6] last issued and introspected, in ms, 0 for never
local counts, times = {'issued', 'introspected', 'fetched'}, {'last_issued', 'last_introspected'}
for i, field in ipairs(counts) do redis.call('HINCRBY', KEYS[1], field, ARGV[i + 1]) end
for i, field in ipairs(times) do
  local before = tonumber(redis.call('HGET', KEYS[1], field) or '0') or 0
  if tonumber(ARGV[i + 4]) > before then redis.call('HSET', KEYS[1], field, ARGV[i + 4]) end
end
redis.call('PEXPIRE', KEYS[1], ARGV[1])
return 1`)

// Add adds what a replica has counted since its last call of Add. Of the stored and the given times, it keeps
// the later ones.
func (u *KIDUses) Add(ctx context.Context, kid string, delta KIDUse) error {
	args := []any{
		usesKept.Milliseconds(), delta.Issued, delta.Introspected, delta.Fetched,
		max(0, delta.LastIssued.UnixMilli()), max(0, delta.LastIntrospected.UnixMilli()), // the zero time is before 1970
	}
	return unavailable("counting a kid", addUseScript.Run(ctx, u.client, []string{u.key(kid)}, args...).Err())
}

// Read returns the uses of the kids, without those that were never used.
func (u *KIDUses) Read(ctx context.Context, kids ...string) (map[string]KIDUse, error) {
	uses := make(map[string]KIDUse, len(kids))
	for _, kid := range kids { // one after the other, because in a cluster each may be on another node
		fields := u.client.HGetAll(ctx, u.key(kid))
		if err := fields.Err(); err != nil {
			return nil, unavailable("reading the counts of a kid", err)
		}
		var stored struct {
			Issued           int64 `redis:"issued"`
			Introspected     int64 `redis:"introspected"`
			Fetched          int64 `redis:"fetched"`
			LastIssued       int64 `redis:"last_issued"`
			LastIntrospected int64 `redis:"last_introspected"`
		}
		if err := fields.Scan(&stored); err != nil {
			// The error of Scan has the text from Redis as it is, which may control the terminal that shows it.
			return nil, fmt.Errorf("the hash %s in Redis has a count that is no number: delete it by DEL, and counting begins anew", u.key(kid))
		}
		if len(fields.Val()) > 0 {
			uses[kid] = KIDUse{
				Issued: stored.Issued, Introspected: stored.Introspected, Fetched: stored.Fetched,
				LastIssued: timeOf(stored.LastIssued), LastIntrospected: timeOf(stored.LastIntrospected),
			}
		}
	}
	return uses, nil
}

func timeOf(ms int64) time.Time {
	if ms <= 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}

const (
	// forgetAfter is how long after the end of a key its counts and metrics are dropped. Prometheus must
	// have time to scrape the last values.
	forgetAfter = time.Hour
	// lastFlush is how long the counter tries to store the last counts when the process ends.
	lastFlush = 2 * time.Second
)

// UseCounterConfig configures [NewUseCounter].
type UseCounterConfig struct {
	// VerificationKey returns the key with a kid. It returns false if the key is retired or revoked, so
	// that its counts can be dropped. Required.
	VerificationKey func(kid string) (signer.Key, bool)
	// Add is [KIDUses.Add]; required.
	Add        func(ctx context.Context, kid string, delta KIDUse) error
	Interval   time.Duration         // the time between two calls of Add for a kid; required
	Logger     *slog.Logger          // nil = slog.Default()
	Registerer prometheus.Registerer // nil = none
}

// UseCounter counts how often this replica uses each kid: in tokens that it issues or introspects, and in
// JWK sets that it serves. At an interval it adds the counts to those in Redis. They show operators when a
// new key has replaced the old one.
//
// The counts are not exact. They may be a little too high after an answer of Redis was lost, and a process
// that is killed loses what it has not stored yet.
//
// All methods except Run may be called concurrently.
type UseCounter struct {
	cfg                           UseCounterConfig
	issued, introspected, fetched *prometheus.CounterVec

	mu     sync.Mutex
	counts map[string]*keyCount // by kid
}

// keyCount is what this replica has counted for one kid.
type keyCount struct {
	labels    []string  // of the metrics: ring, version and kid
	unstored  KIDUse    // the counts that Redis does not have yet, and the latest times
	goneSince time.Time // when the key was found to be gone; zero = it exists
}

func (k *keyCount) isStored() bool {
	return k.unstored.Issued+k.unstored.Introspected+k.unstored.Fetched == 0
}

// NewUseCounter returns a counter. The caller must call its Run.
func NewUseCounter(cfg UseCounterConfig) *UseCounter {
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	factory := promauto.With(cfg.Registerer)
	// The label kid has few values: those of keys that a ring has, or had within the last hour.
	counter := func(name, help string) *prometheus.CounterVec {
		return factory.NewCounterVec(prometheus.CounterOpts{Name: "signet_kid_" + name, Help: help}, []string{"ring", "version", "kid"})
	}
	return &UseCounter{
		cfg: cfg, counts: map[string]*keyCount{},
		issued:       counter("tokens_issued_total", "Access tokens handed out, by the key version that signed them."),
		introspected: counter("introspections_total", "Introspections of tokens with a good signature, by the key version that made it."),
		fetched:      counter("jwks_fetches_total", "JWK sets served (200 or 304) with this key version in them."),
	}
}

// Issued counts a token that was handed out.
func (c *UseCounter) Issued(key signer.Key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	count := c.countOf(&key)
	c.issued.WithLabelValues(count.labels...).Inc()
	count.unstored.Issued++
	count.unstored.LastIssued = time.Now()
}

// Introspected counts an introspected token that the key has signed. The caller must have checked the
// signature, because anybody can write a token with any kid.
func (c *UseCounter) Introspected(key signer.Key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	count := c.countOf(&key)
	c.introspected.WithLabelValues(count.labels...).Inc()
	count.unstored.Introspected++
	count.unstored.LastIntrospected = time.Now()
}

// Fetched counts an answer with the JWK set, once for each key in the set that belongs to a ring.
func (c *UseCounter) Fetched(keys []signer.Key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range keys {
		if keys[i].Ring == "" { // the key is from keys.cache_file, or a former issuer's
			continue
		}
		count := c.countOf(&keys[i])
		c.fetched.WithLabelValues(count.labels...).Inc()
		count.unstored.Fetched++
	}
}

// The caller holds c.mu.
func (c *UseCounter) countOf(key *signer.Key) *keyCount {
	if count := c.counts[key.KID]; count != nil {
		return count
	}
	count := &keyCount{labels: []string{key.Ring, strconv.Itoa(key.Version), key.KID}}
	c.counts[key.KID] = count
	// The series begin with 0. If they began with 1, Prometheus' increase() would miss the first use.
	c.issued.WithLabelValues(count.labels...)
	c.introspected.WithLabelValues(count.labels...)
	if !key.Algorithm.Symmetric() { // symmetric keys are not in the JWK set
		c.fetched.WithLabelValues(count.labels...)
	}
	return count
}

// Run adds the counts to those in Redis at each interval, and once more when ctx ends. Then it returns nil.
// While Redis is unavailable, counting goes on.
func (c *UseCounter) Run(ctx context.Context) error {
	outage := waiting.Outage{
		Begins: "counts by kid cannot be stored; counting goes on, and they are stored later",
		Ends:   "counts by kid are stored again",
	}
	for waiting.Pause(ctx, c.cfg.Interval) {
		outage.LogChange(ctx, c.cfg.Logger, c.flush(ctx))
		c.forget()
	}
	end, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastFlush)
	defer cancel()
	if err := c.flush(end); err != nil {
		c.cfg.Logger.WarnContext(end, "counts by kid are incomplete: the last of them could not be stored", "error", err)
	}
	return nil
}

// flush ends at the first error, because Redis is then unavailable for the other kids too. Their counts stay
// for the next flush.
func (c *UseCounter) flush(ctx context.Context) error {
	c.mu.Lock()
	deltas := map[string]KIDUse{}
	for kid, count := range c.counts {
		if !count.isStored() {
			deltas[kid] = count.unstored
		}
	}
	c.mu.Unlock()
	for kid, delta := range deltas {
		if err := c.cfg.Add(ctx, kid, delta); err != nil {
			return fmt.Errorf("storing counts of kid %s: %w", kid, err)
		}
		c.mu.Lock()
		unstored := &c.counts[kid].unstored // not 0 afterwards if more was counted during Add
		unstored.Issued -= delta.Issued
		unstored.Introspected -= delta.Introspected
		unstored.Fetched -= delta.Fetched
		c.mu.Unlock()
	}
	return nil
}

// forget drops the counts and metrics of keys that have been gone for forgetAfter, but never counts that
// Redis does not have yet.
func (c *UseCounter) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for kid, count := range c.counts {
		_, exists := c.cfg.VerificationKey(kid)
		switch {
		case exists:
			count.goneSince = time.Time{}
		case count.goneSince.IsZero():
			count.goneSince = time.Now()
		case time.Since(count.goneSince) >= forgetAfter && count.isStored():
			delete(c.counts, kid)
			for _, counter := range []*prometheus.CounterVec{c.issued, c.introspected, c.fetched} {
				counter.DeleteLabelValues(count.labels...)
			}
		}
	}
}
