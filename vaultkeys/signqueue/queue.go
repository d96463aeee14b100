// Package signqueue signs with HashiCorp Vault's transit engine, and asks for many
// signatures in one request.
//
// New signatures wait in a lane, which is the queue of their key version, while requests to Vault are
// under way. The next request asks for all signatures that wait in the lane, up to a limit. It leaves
// when one of the others is answered, or earlier if it is as large as they are and only a few are
// under way.
//
// Every signature is declared to the journal before Vault is asked for it.
package signqueue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"signet/audit"
	"signet/signer"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// Config configures [New].
type Config struct {
	Vault transit.Vault // required
	Mount string        // "" = transit
	// InFlight is how many requests to Vault may be under way at the same time for one version
	// of one ring; required. Two are best: Vault works on one while the reply to the other is checked.
	InFlight int
	// BatchMax is the largest number of signatures in one request; required. Values above 240 count as
	// 240. With a slow key, requests ask for fewer signatures, so that a request takes an eighth of
	// Timeout. With a value above 128, callers who ask for a list of tokens get it a little sooner, and
	// all other callers wait longer.
	BatchMax int
	QueueMax int // how many signatures may wait, over all rings; required
	// VerifyAll has every signature verified before a caller gets it. If it is not set, only one
	// signature of each reply is verified. After a faulty reply, all signatures are verified until one
	// reply was good.
	VerifyAll bool
	// Timeout is how long Vault may take for one request; 0 = 2s. If a request times out, its signatures
	// are asked for once more, in smaller requests. Timeout includes a new login, if one is necessary. A
	// longer value gives Vault no more time for the signatures themselves, unless vaultapi.Config.Timeout,
	// which ends each HTTP request, is longer too.
	Timeout time.Duration
	// ClockSkew is how far the local clock may be from Vault's. If a reply shows a greater difference, its
	// signatures are discarded. 0 = the clocks are not compared.
	ClockSkew time.Duration
	// Journal records every signature before Vault is asked for it; nil = no records are kept.
	Journal Journal
	// Reread reads a ring from Vault again. It is called after a faulty reply, because the ring's
	// key may have been replaced, and after one that shows a wrong clock; nil = not called.
	Reread     func(ctx context.Context, ring string) error
	Logger     *slog.Logger          // nil = slog.Default()
	Registerer prometheus.Registerer // nil = none
}

// macCheckFactor times InFlight is how many checks of HMACs may be under way at the same time, over all
// rings. That is more than for signatures, because each request to Vault checks only one HMAC.
const macCheckFactor = 4

// Connections returns how many connections to Vault a process may open that signs with a queue. keys is the
// number of its rings and other keys, and inFlight is [Config].InFlight. There are
//   - inFlight connections for each key version that signs. Each ring may have two such versions, while it
//     changes from one to the next.
//   - inFlight times macCheckFactor connections for checks of HMACs.
//   - A few connections for everything else, such as logins and reads of keys.
func Connections(keys, inFlight int) int {
	const others = 8
	return (2*keys+macCheckFactor)*inFlight + others
}

// Journal keeps a record of every signature. *journal.Journal implements it.
type Journal interface {
	// Declare records the signatures that Vault is about to be asked for. It returns an id for the
	// batch, and for each signature the reference that Vault is to log with it. After an error Vault
	// must not be asked.
	Declare(batch []*signer.Request) (id uint64, references []string, err error)
	// Outcome records what became of each signature in a batch, in the order of Declare. id is the one
	// that Declare returned. requestID is Vault's id of the request, or "" if Vault did not answer.
	Outcome(id uint64, requestID string, outcomes []audit.Outcome)
}

type noJournal struct{}

func (noJournal) Declare(batch []*signer.Request) (id uint64, references []string, err error) {
	for _, req := range batch {
		references = append(references, req.Record.JTI)
	}
	return 0, references, nil
}

func (noJournal) Outcome(uint64, string, []audit.Outcome) {}

// Queue signs with Vault in batches, as databases commit in groups. All methods may be called concurrently.
type Queue struct {
	cfg     Config
	paths   transit.Paths
	lanes   *lanes
	metrics *metrics
	macs    *semaphore

	complaints map[string]*complaint // by the reason of a failure; "" = all other reasons

	idle chan *lane // passes a lane to a goroutine that has nothing to do; see work

	// life is the context of all requests to Vault for signatures. The context of a caller cannot be used: if
	// one caller leaves, the others in the same batch must still get their signatures.
	life context.Context //nolint:containedctx // the queue's own lifetime, not a caller's
	end  context.CancelFunc
}

var _ signer.Backend = (*Queue)(nil)

// batchLimit is the largest BatchMax. OpenBao refuses requests with more than 1,000 JSON strings, and
// a request has four for each signature and 13 more.
const batchLimit = 240

// New returns a queue. Close ends it.
func New(cfg Config) *Queue {
	cfg.BatchMax = min(cfg.BatchMax, batchLimit)
	cfg.Timeout = cmp.Or(cfg.Timeout, 2*time.Second)
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	if cfg.Journal == nil {
		cfg.Journal = noJournal{}
	}
	paths := transit.Paths{Mount: cfg.Mount}
	q := &Queue{
		cfg: cfg, paths: paths, complaints: newComplaints(), idle: make(chan *lane),
		lanes: newLanes(&cfg, paths),
		macs:  newSemaphore(cfg.InFlight*macCheckFactor, cfg.QueueMax),
	}
	q.life, q.end = context.WithCancel(vaultapi.WithoutQuotaRetry(context.Background()))
	q.metrics = newMetrics(q, cfg.Registerer)
	return q
}

// Share returns how many signatures one of so many callers should ask for at the same time, if each of them needs
// many.
//
// That is enough to fill all requests to Vault that may be under way, and one more. But all callers together must not
// fill the queue, so each gets at most an equal part of it.
func (q *Queue) Share(callers int) int {
	enough := (q.cfg.InFlight + 1) * q.cfg.BatchMax
	partOfQueue := q.cfg.QueueMax / callers
	return max(1, min(enough, partOfQueue))
}

var errClosed = fmt.Errorf("%w: shutting down", signer.ErrUnavailable)

// Sign implements signer.Backend. It returns as soon as ctx ends. If the queue has handed over the
// signature by then, Sign returns the signature, because the journal will record it as issued. Otherwise
// Sign returns the error of ctx, and if Vault still makes the signature, nobody gets it.
//
// After the end of ctx, the error also wraps signer.ErrOverloaded if Vault was busy with the signatures
// of others, and signer.ErrUnavailable otherwise.
func (q *Queue) Sign(ctx context.Context, req *signer.Request) ([]byte, error) {
	began := time.Now()
	sig, err := q.sign(ctx, req)
	q.metrics.signed(req.Key.Ring, err, ctx.Err() != nil, time.Since(began))
	return sig, err
}

func (q *Queue) sign(ctx context.Context, req *signer.Request) ([]byte, error) {
	if ctx.Err() != nil {
		return nil, errGone(ctx)
	}
	it, err := newItem(ctx, req)
	if err != nil {
		return nil, err
	}
	lane, needsRunner, err := q.lanes.add(it)
	if err != nil {
		return nil, err
	}
	if needsRunner {
		q.startRunner(lane) //nolint:contextcheck // runs under q.life: others share the batch
	}
	select {
	case r := <-it.done: // from the lane's runner, see send.go
		return r.sig, r.err
	case <-ctx.Done():
		return q.leave(it)
	}
}

func (q *Queue) leave(it *item) ([]byte, error) {
	if wasWaiting, reason := q.lanes.abandon(it); wasWaiting {
		return nil, reason
	}
	leftBeforeResult := it.settle()
	if leftBeforeResult {
		return nil, errGone(it.ctx)
	}
	r := <-it.done // the result came just before, and the journal will record a signature as issued
	return r.sig, r.err
}

func errGone(ctx context.Context) error {
	return fmt.Errorf("%w: waiting for a signature: %w", signer.ErrUnavailable, context.Cause(ctx))
}

// Close has Sign refuse new signatures, and waits until all earlier calls have their result. If ctx ends
// before, Close returns the error of ctx, and the remaining calls fail with signer.ErrUnavailable.
func (q *Queue) Close(ctx context.Context) error {
	defer q.end()
	q.lanes.close()
	stop := context.AfterFunc(ctx, q.end)
	q.lanes.runners.Wait() // not for long after ctx has ended: q.life bounds every request to Vault
	if isInTime := stop(); !isInTime {
		return fmt.Errorf("draining the signing queue: %w", context.Cause(ctx))
	}
	return nil
}

type metrics struct {
	signs    *prometheus.CounterVec
	failures *prometheus.CounterVec
	size     prometheus.Histogram
	latency  *prometheus.HistogramVec
	vault    *prometheus.HistogramVec
}

func newMetrics(q *Queue, reg prometheus.Registerer) *metrics {
	buckets := []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5}
	factory := promauto.With(reg)
	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "signet_sign_queue_depth", Help: "Requests that wait to be sent to Vault.",
	}, func() float64 { return float64(q.lanes.depth()) })
	return &metrics{
		signs: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "signet_signs_total",
			Help: "Signatures asked for, by ring and result: ok, refused (key version), overloaded, unavailable, gone (the caller left).",
		}, []string{"ring", "result"}),
		failures: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "signet_sign_batch_failures_total",
			Help: "Requests to Vault that gave no signature, by ring and reason: faulty (always an alarm), denied, bad_request, version_refused, rate_limited, sealed, timeout, unavailable.",
		}, []string{"ring", "reason"}),
		size: factory.NewHistogram(prometheus.HistogramOpts{
			Name: "signet_sign_batch_size", Help: "Signatures asked for in one request to Vault.",
			Buckets: []float64{1, 2, 4, 8, 16, 32, 64, 128, 256, 512},
		}),
		latency: factory.NewHistogramVec(prometheus.HistogramOpts{
			Name: "signet_sign_duration_seconds", Help: "Time to a signature, queueing included.", Buckets: buckets,
		}, []string{"ring"}),
		vault: factory.NewHistogramVec(prometheus.HistogramOpts{
			Name: "signet_sign_vault_duration_seconds", Help: "Time of one request to Vault.", Buckets: buckets,
		}, []string{"ring"}),
	}
}

func (m *metrics) signed(ring string, err error, callerGone bool, took time.Duration) {
	result := "ok"
	switch {
	case err == nil:
		m.latency.WithLabelValues(ring).Observe(took.Seconds())
	case errors.Is(err, signer.ErrOverloaded):
		result = "overloaded"
	case errors.Is(err, signer.ErrVersionRefused):
		result = "refused"
	case callerGone:
		result = "gone"
	default:
		result = "unavailable"
	}
	m.signs.WithLabelValues(ring, result).Inc()
}
