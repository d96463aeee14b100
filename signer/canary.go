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
	"signet/internal/wait"
)

// CanaryConfig configures a [Canary]. Keys, Backend, RecordCount and Rings are required.
type CanaryConfig struct {
	Keys    Keys
	Backend Backend
	// RecordCount returns how many issuance records this replica has written, including
	// those for canaries.
	RecordCount func() int64
	// Rings names the key rings to probe.
	Rings      []string
	Logger     *slog.Logger          // defaults to slog.Default()
	Registerer prometheus.Registerer // optional
}

const (
	// probeInterval is the maximum delay between writing an issuance record and sending the
	// next canary. Each canary anchors all earlier records by putting their hash into Vault's
	// audit log, which makes the records tamper-evident.
	//
	// Without new records, a healthy ring is probed every 45s. A failing ring is probed
	// about once per second.
	probeInterval = 10 * time.Second
	probeTimeout  = 2 * time.Second
	// maxIdle is the maximum time between probes of a ring.
	maxIdle = 45 * time.Second
	// maxParallel limits concurrent probes, so that Vault has capacity left for other work.
	maxParallel = 16
)

// A Canary probes each ring by having Vault sign a message that is not a token. Vault's
// health endpoint cannot serve this purpose, because it reports success even while an audit
// device is blocking every request.
//
// Canary implements [Breaker] by rejecting requests for any ring whose last probe failed.
// Its results also drive the readiness probe and an alarm.
type Canary struct {
	cfg   CanaryConfig
	rings map[string]*ringHealth // read-only after NewCanary

	running chan struct{} // semaphore with one element per probe in flight

	// sent counts the canaries that have been sent, excluding those that failed.
	sent atomic.Int64
	// anchored is the value that otherRecords had the last time a probe started with no
	// other probes in flight. That probe put the hash of those records into Vault's audit
	// log.
	anchored atomic.Int64

	up, lastSuccess *prometheus.GaugeVec
	results         *prometheus.CounterVec
}

type ringHealth struct {
	wake   chan struct{}               // requests an immediate probe
	last   atomic.Pointer[probeResult] // nil before the first probe
	outage wait.Outage                 // logs state changes
}

// A probeResult is the outcome of a probe. err is nil if the canary was signed and
// verified.
type probeResult struct{ err error }

var _ Breaker = (*Canary)(nil)

// NewCanary returns a Canary. Call [Canary.Run] to start probing.
func NewCanary(cfg CanaryConfig) *Canary {
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	factory := promauto.With(cfg.Registerer)
	c := &Canary{
		cfg:     cfg,
		rings:   make(map[string]*ringHealth, len(cfg.Rings)),
		running: make(chan struct{}, maxParallel),
		up: factory.NewGaugeVec(prometheus.GaugeOpts{
			Name: "signet_canary_up",
			Help: "Whether the ring's last canary (test signature) was signed and verified (1) or not (0).",
		}, []string{"ring"}),
		lastSuccess: factory.NewGaugeVec(prometheus.GaugeOpts{
			Name: "signet_canary_last_success_timestamp_seconds",
			Help: "Unix time of the ring's last successful canary (test signature). While a healthy ring is not due for another canary, the value keeps advancing so that it does not look stale.",
		}, []string{"ring"}),
		results: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "signet_canaries_total",
			Help: "Canaries (test signatures) by result: ok, failed or overloaded.",
		}, []string{"ring", "result"}),
	}

	for _, ring := range cfg.Rings {
		c.rings[ring] = &ringHealth{
			wake: make(chan struct{}, 1),
			outage: wait.Outage{
				FailureMessage:  "canary failed; rejecting signing requests until a canary succeeds",
				RecoveryMessage: "canary succeeded; signing resumed",
				Severe:          true,
			},
		}
	}
	return c
}

// Run probes the rings until ctx is done. Each ring has its own goroutine, so a probe that
// hangs does not delay the other rings.
func (c *Canary) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	for _, ring := range c.cfg.Rings {
		wg.Go(func() { c.watch(ctx, ring) })
	}
	wg.Wait()
	return ctx.Err()
}

// Err implements [Breaker]. It returns the error from the ring's last probe. It returns nil
// if that probe succeeded or if the ring has not been probed yet.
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

// Status returns the result of each ring's last probe. It omits rings that have not been
// probed yet.
func (c *Canary) Status() map[string]error {
	results := make(map[string]error, len(c.rings))
	for ring, health := range c.rings {
		if last := health.last.Load(); last != nil {
			results[ring] = last.err
		}
	}
	return results
}

// Suspect implements [Breaker]. It triggers an immediate probe, and is called after a
// failure to sign or to read a key. It does nothing if the ring is already failing, since a
// failing ring is probed every second anyway.
func (c *Canary) Suspect(ring string) {
	health := c.rings[ring]
	if health == nil || c.Err(ring) != nil {
		return
	}
	select {
	case health.wake <- struct{}{}:
	default: // a probe is already pending
	}
}

// watch probes ring until ctx is done.
func (c *Canary) watch(ctx context.Context, ring string) {
	var lastProbe time.Time // when the last probe started
	suspect := true
	for {
		now := time.Now()
		if suspect || c.due(now, lastProbe) {
			lastProbe = now
			err := c.probe(ctx, ring)
			if ctx.Err() != nil {
				return // do not record a failure that cancellation may have caused
			}
			c.record(ctx, ring, err)
			suspect = err != nil // includes ErrOverloaded
		} else {
			// The last success is still current. Refresh its timestamp so that the
			// staleness alert does not fire.
			c.lastSuccess.WithLabelValues(ring).Set(float64(now.Unix()))
		}

		// Probe a failing ring more often, to detect recovery quickly.
		pause := probeInterval
		if c.Err(ring) != nil {
			pause = time.Second
		}
		select {
		case <-ctx.Done():
			return
		case <-c.rings[ring].wake:
			suspect = true
		case <-time.After(wait.Jitter(pause)):
		}
	}
}

// due reports whether a healthy ring, last probed at lastProbe, needs another probe.
func (c *Canary) due(now, lastProbe time.Time) bool {
	// The next call may be a full probeInterval away, so probe now if maxIdle would elapse
	// first.
	if now.Sub(lastProbe) > maxIdle-probeInterval {
		return true
	}
	// Otherwise, probe only if there are new records to anchor in Vault's audit log. A
	// canary for any ring anchors them. Wait until no probes are in flight, because
	// otherRecords is unreliable until then.
	return len(c.running) == 0 && c.otherRecords() > c.anchored.Load()
}

// recordsPerCanary is the number of issuance records that each canary writes: one for the
// intent and one for the outcome.
const recordsPerCanary = 2

// otherRecords returns the number of issuance records that do not belong to canaries. It
// undercounts while a canary is in flight, because not all of that canary's records have
// been written yet.
func (c *Canary) otherRecords() int64 { return c.cfg.RecordCount() - recordsPerCanary*c.sent.Load() }

// probe waits until fewer than maxParallel probes are in flight and then probes the ring.
func (c *Canary) probe(ctx context.Context, ring string) error {
	c.running <- struct{}{}
	defer func() { <-c.running }()
	if len(c.running) == 1 { // otherRecords undercounts while other probes run
		c.anchored.Store(c.otherRecords())
	}
	err := c.try(ctx, ring)
	if errors.Is(err, context.DeadlineExceeded) && c.Err(ring) == nil {
		// Retry once, in case Vault was briefly busy, for example with a bulk request. In a
		// real outage, the retry fails too.
		err = c.try(ctx, ring)
	}
	return err
}

// try signs and verifies one canary.
func (c *Canary) try(ctx context.Context, ring string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	key, err := selectKey(ctx, c.cfg.Keys, ring)
	if err != nil {
		return err
	}
	_, err = signWithRetries(ctx, c.cfg.Keys, ring, key, func(key Key) error { return c.signWith(ctx, key) })
	return err
}

func (c *Canary) signWith(ctx context.Context, key Key) error {
	// A JWS signing input contains a dot and no spaces. This message contains spaces and no
	// dot, so its signature cannot be reused in a JWS.
	req := &Request{
		Key:   key,
		Input: []byte("signet canary " + rand.Text()),
		Record: audit.Record{
			Event:      audit.EventCanary,
			Ring:       key.Ring,
			KID:        key.KID,
			KeyVersion: key.Version,
		},
	}

	c.sent.Add(1)
	sig, err := c.cfg.Backend.Sign(ctx, req)
	if err != nil {
		c.sent.Add(-1) // a failed canary may not have written any records
		return fmt.Errorf("signing a canary with %s version %d: %w", key.Ring, key.Version, err)
	}

	if err := c.check(ctx, req, sig); err != nil {
		return fmt.Errorf("verifying a canary with %s version %d: %w", key.Ring, key.Version, err)
	}
	return nil
}

// check verifies a canary's signature. For HS256, the backend does the verification.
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

// record stores and logs a probe result and updates the metrics. A stored error always
// wraps ErrUnavailable.
func (c *Canary) record(ctx context.Context, ring string, err error) {
	if errors.Is(err, ErrOverloaded) {
		// The queue was full or busy with other requests, which does not mean that signing
		// is broken. Keep the previous result, because the queue sheds excess load by
		// itself.
		c.results.WithLabelValues(ring, "overloaded").Inc()
		return
	}

	if err != nil && !errors.Is(err, ErrUnavailable) {
		err = fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	c.rings[ring].last.Store(&probeResult{err: err})
	c.rings[ring].outage.LogChange(ctx, c.cfg.Logger.With("ring", ring), err)

	if err != nil {
		c.up.WithLabelValues(ring).Set(0)
		c.results.WithLabelValues(ring, "failed").Inc()
		return
	}
	c.up.WithLabelValues(ring).Set(1)
	c.lastSuccess.WithLabelValues(ring).Set(float64(time.Now().Unix()))
	c.results.WithLabelValues(ring, "ok").Inc()
}
