package signer

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"signet/audit"
	"signet/internal/waiting"
)

// CanaryConfig configures [NewCanary]. A canary is a test signature, see [Canary].
type CanaryConfig struct {
	// Keys and Backend are required.
	Keys    Keys
	Backend Backend
	// RecordCount returns how many issuance records this replica has written; required. Issuance records
	// are Signet's own log of all signatures, canaries included. If there are new records, a canary puts
	// their hash into Vault's audit log, see Interval.
	RecordCount func() int64
	// Rings are the names of the key rings to test; required.
	Rings []string
	// Interval is the longest time from an issuance record to the next canary; default 10s. The
	// request for a canary contains the hash of all records so far, and Vault writes this hash to its
	// audit log. The hash proves later that nobody has changed these records.
	//
	// While nothing but canaries is recorded, a healthy ring is tested every 45s. A failing ring
	// is tested about every second.
	Interval time.Duration
	// Timeout is the longest time that one canary may take; default 2s.
	Timeout time.Duration
	// Now is this machine's clock; nil = time.Now.
	Now func() time.Time
	// Logger gets the log; nil = slog.Default().
	Logger *slog.Logger
	// Registerer registers the metrics; nil = there are none.
	Registerer prometheus.Registerer
}

func (c *CanaryConfig) defaults() {
	c.Interval = cmp.Or(c.Interval, 10*time.Second)
	c.Timeout = cmp.Or(c.Timeout, 2*time.Second)
	c.Logger = cmp.Or(c.Logger, slog.Default())
	if c.Now == nil {
		c.Now = time.Now
	}
}

const (
	// maxIdle is the longest time between two canaries of a ring.
	maxIdle = 45 * time.Second
	// maxParallel is how many rings are tested at the same time. Vault has other work too.
	maxParallel = 16
)

// Canary tests for each ring whether Vault signs, by signing a text that is no token. Vault's
// own health endpoint does not show that: it reports a healthy Vault even while the audit
// device blocks every request.
//
// Canary is the [Breaker] in front of signing: while the last canary of a ring has failed, requests for
// the ring are refused. The results are also used by the readiness probe and an alarm.
type Canary struct {
	cfg   CanaryConfig
	rings map[string]*ringHealth // never changed after NewCanary

	running chan struct{} // a semaphore: it has one element for each test that is under way

	// sent counts the canaries that were sent, except for those that failed.
	sent atomic.Int64
	// anchored is what otherRecords returned when the last canary began. The hash of these
	// records is in Vault's audit log.
	anchored atomic.Int64

	up, lastSuccess *prometheus.GaugeVec
	results         *prometheus.CounterVec
}

type ringHealth struct {
	wake   chan struct{}           // gets an element when the ring should be tested at once
	last   atomic.Pointer[outcome] // of the last test; nil = the ring was not tested yet
	outage waiting.Outage          // for the log
}

// outcome is the result of a test. err is nil if the canary was signed and verified.
type outcome struct{ err error }

var _ Breaker = (*Canary)(nil)

// NewCanary returns a Canary. It tests nothing until Run is called.
func NewCanary(cfg CanaryConfig) *Canary {
	cfg.defaults()
	factory := promauto.With(cfg.Registerer)
	c := &Canary{
		cfg: cfg, rings: make(map[string]*ringHealth, len(cfg.Rings)), running: make(chan struct{}, maxParallel),
		up: factory.NewGaugeVec(prometheus.GaugeOpts{
			Name: "signet_canary_up", Help: "1 if the ring's last canary was signed and verified, else 0.",
		}, []string{"ring"}),
		lastSuccess: factory.NewGaugeVec(prometheus.GaugeOpts{
			Name: "signet_canary_last_success_timestamp_seconds", Help: "When the ring's last canary succeeded, or was last found to hold still, Unix time.",
		}, []string{"ring"}),
		results: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "signet_canaries_total", Help: "Canaries by result: ok, failed, overloaded.",
		}, []string{"ring", "result"}),
	}
	for _, ring := range cfg.Rings {
		c.rings[ring] = &ringHealth{wake: make(chan struct{}, 1), outage: waiting.Outage{
			Begins: "canary failed: signing is refused until one succeeds",
			Ends:   "canary succeeded: signing again",
			Severe: true,
		}}
	}
	return c
}

// Run tests every ring again and again until ctx ends. Each ring has its own goroutine, so a
// ring that hangs does not delay the others.
func (c *Canary) Run(ctx context.Context) error {
	var group sync.WaitGroup
	for _, ring := range c.cfg.Rings {
		group.Go(func() { c.watch(ctx, ring) })
	}
	group.Wait()
	return ctx.Err()
}

// Err implements [Breaker]. It returns the error of the ring's last test, and nil before the
// first one.
func (c *Canary) Err(ring string) error {
	health := c.rings[ring]
	if health == nil {
		return nil
	}
	last := health.last.Load()
	if last == nil {
		return nil
	}
	return last.err
}

// Status returns the result of the last test of each ring that was tested, nil for a success.
func (c *Canary) Status() map[string]error {
	tested := make(map[string]error, len(c.rings))
	for ring, health := range c.rings {
		if last := health.last.Load(); last != nil {
			tested[ring] = last.err
		}
	}
	return tested
}

// Suspect implements [Breaker]. It makes watch test the ring at once, because a signature or a
// read of the ring has just failed. It does nothing if the last test of the ring failed too,
// because such a ring is tested every second anyway.
func (c *Canary) Suspect(ring string) {
	health := c.rings[ring]
	if health == nil || c.Err(ring) != nil {
		return
	}
	select {
	case health.wake <- struct{}{}:
	default: // a test at once was already asked for
	}
}

// watch tests one ring when a test is due, until ctx ends.
func (c *Canary) watch(ctx context.Context, ring string) {
	var lastTest time.Time // when the last test began
	inDoubt := true        // nothing is known of the ring yet
	for {
		now := c.cfg.Now()
		if inDoubt || c.isDue(now, lastTest) {
			lastTest = now
			err := c.test(ctx, ring)
			if ctx.Err() != nil {
				return // the end of ctx may be the reason of a failure, which is then not recorded
			}
			c.record(ctx, ring, err)
			inDoubt = err != nil // also if the queue had no room for the canary
		} else {
			// The last success still counts. Its time is renewed, because an alert fires when
			// it is too old.
			c.lastSuccess.WithLabelValues(ring).Set(float64(now.Unix()))
		}
		// A failing ring is tested about every second, to notice soon when Vault signs again.
		pause := c.cfg.Interval
		if c.Err(ring) != nil {
			pause = min(time.Second, c.cfg.Interval)
		}
		select {
		case <-ctx.Done():
			return
		case <-c.rings[ring].wake:
			inDoubt = true
		case <-time.After(waiting.Jitter(pause)):
		}
	}
}

// isDue reports whether a ring must be tested again although its last test succeeded. lastTest is when
// that test began.
func (c *Canary) isDue(now, lastTest time.Time) bool {
	// watch may call isDue next after a whole Interval. If maxIdle ends before that, the ring must
	// be tested at this call.
	if now.Sub(lastTest) > maxIdle-c.cfg.Interval {
		return true
	}
	// New records need a canary, to put their hash into Vault's audit log. The canary of a single
	// ring is enough. While tests are under way, otherRecords is too low to show new records.
	return len(c.running) == 0 && c.otherRecords() > c.anchored.Load()
}

// recordsOfCanary is how many issuance records a canary leaves: a declaration, which is written before the
// request to Vault, and an outcome, which is written after it.
const recordsOfCanary = 2

// otherRecords returns how many issuance records do not come from canaries. While a canary is under
// way, the result is too low, because not all records of that canary are written yet.
func (c *Canary) otherRecords() int64 { return c.cfg.RecordCount() - recordsOfCanary*c.sent.Load() }

// test tests a ring as soon as fewer than maxParallel others are being tested.
func (c *Canary) test(ctx context.Context, ring string) error {
	c.running <- struct{}{}
	defer func() { <-c.running }()
	if len(c.running) == 1 { // this is the only test; while others run, otherRecords is too low
		c.anchored.Store(c.otherRecords())
	}
	err := c.try(ctx, ring)
	if errors.Is(err, context.DeadlineExceeded) && c.Err(ring) == nil {
		// Vault may only have been busy for a moment, such as with a request for many tokens. An
		// outage lasts longer, and makes the second canary fail too.
		err = c.try(ctx, ring)
	}
	return err
}

// try signs one canary and checks the signature.
func (c *Canary) try(ctx context.Context, ring string) error {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	key, err := choose(ctx, c.cfg.Keys, ring)
	if err != nil {
		return err
	}
	_, err = signWithRetries(ctx, c.cfg.Keys, ring, key, func(key Key) error { return c.signWith(ctx, key) })
	return err
}

// signWith signs a canary with the key and checks the signature.
func (c *Canary) signWith(ctx context.Context, key Key) error {
	// A JWS signing input has a dot and no spaces. This text has spaces and no dot, so nobody can
	// use its signature for a JWS.
	req := &Request{Key: key, Input: []byte("signet canary " + rand.Text()), Record: audit.Record{
		Event: audit.EventCanary, Ring: key.Ring, KID: key.KID, KeyVersion: key.Version,
	}}
	c.sent.Add(1)
	sig, err := c.cfg.Backend.Sign(ctx, req)
	if err != nil {
		c.sent.Add(-1) // a canary that failed may have left no records
		return fmt.Errorf("signing a canary with %s version %d: %w", key.Ring, key.Version, err)
	}
	if err := c.check(ctx, req, sig); err != nil {
		return fmt.Errorf("checking a canary of %s version %d: %w", key.Ring, key.Version, err)
	}
	return nil
}

// check checks the signature of a canary. Only the key holder can do that for HS256.
func (c *Canary) check(ctx context.Context, req *Request, sig []byte) error {
	if !req.Key.Algorithm.Symmetric() {
		return CheckSignature(req.Key, req.Input, sig)
	}
	ok, err := c.cfg.Backend.VerifyMAC(ctx, req, sig)
	if err != nil {
		return err
	}
	if !ok {
		return errSignature
	}
	return nil
}

// record stores the result of a test, for Err and Status, and in metrics and log. The stored
// error always wraps ErrUnavailable.
func (c *Canary) record(ctx context.Context, ring string, err error) {
	if errors.Is(err, ErrOverloaded) {
		// The queue is full, or served other requests until the canary's time was up. So signing
		// works, and the result of the last test stays. The ring need not be refused, because the
		// queue itself refuses the requests for which it has no room.
		c.results.WithLabelValues(ring, "overloaded").Inc()
		return
	}
	if err != nil && !errors.Is(err, ErrUnavailable) {
		err = fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	c.rings[ring].last.Store(&outcome{err: err})
	c.rings[ring].outage.LogChange(ctx, c.cfg.Logger.With("ring", ring), err)
	if err != nil {
		c.up.WithLabelValues(ring).Set(0)
		c.results.WithLabelValues(ring, "failed").Inc()
		return
	}
	c.up.WithLabelValues(ring).Set(1)
	c.lastSuccess.WithLabelValues(ring).Set(float64(c.cfg.Now().Unix()))
	c.results.WithLabelValues(ring, "ok").Inc()
}
