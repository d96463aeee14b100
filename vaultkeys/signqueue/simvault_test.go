package signqueue

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"signet/audit"
	"signet/signer"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// This file simulates a multi-core Vault on synctest's fake clock. In the simulation,
// Signet's own work takes no time.

// requestCost is the CPU time of a request, excluding its signatures. This cost and the
// signature costs below were measured on an AMD EPYC with Vault 1.21 and a file audit
// device.
const requestCost = 640 * time.Microsecond

type simulatedKey struct {
	name string
	alg  signer.Algorithm
	cost time.Duration // CPU time per signature
}

var (
	es256   = simulatedKey{"ES256", signer.ES256, 65 * time.Microsecond}
	edDSA   = simulatedKey{"EdDSA", signer.EdDSA, 65 * time.Microsecond}
	es384   = simulatedKey{"ES384", signer.ES384, 220 * time.Microsecond}
	es512   = simulatedKey{"ES512", signer.ES512, 470 * time.Microsecond}
	rsa2048 = simulatedKey{"RSA-2048", signer.RS256, 880 * time.Microsecond}
	rsa3072 = simulatedKey{"RSA-3072", signer.RS256, 2600 * time.Microsecond}
	rsa4096 = simulatedKey{"RSA-4096", signer.RS256, 5600 * time.Microsecond}
)

// A scenario describes a simulated Vault and its load. Each caller requests one signature
// at a time.
type scenario struct {
	key       simulatedKey
	cores     int
	roundTrip time.Duration
	callers   int
	quota     int // requests per second; zero means no limit
	inFlight  int // as in Config
	// blockInterval is how long Vault rejects all requests after one has exceeded the quota.
	blockInterval time.Duration
	syncTime      time.Duration // how long the disk takes to sync the records
}

func (s scenario) String() string {
	return fmt.Sprintf("%s, %d cores, %v, %d callers", s.key.name, s.cores, s.roundTrip, s.callers)
}

// withTwoInFlight returns a copy of s with a fixed limit of two requests in flight. This is
// the baseline for comparing CPU time and behavior under a quota.
func (s scenario) withTwoInFlight() scenario {
	s.inFlight = 2
	return s
}

// A simulatedVault, like the real Vault, computes a request's signatures sequentially on
// one core.
type simulatedVault struct {
	transit.Vault // only Write is called
	scenario

	busyCores chan struct{}
	logger    *slog.Logger // for the queue

	mu           sync.Mutex
	rng          *rand.Rand
	cpu          time.Duration
	signed       int
	quotaSecond  int64 // Unix time of the current one-second quota interval
	admitted     int   // requests admitted in that interval
	blockedUntil time.Time
	inUse        int // requests being served
	maxInUse     int
}

func (s scenario) newVault() *simulatedVault {
	return &simulatedVault{
		scenario: s, busyCores: make(chan struct{}, s.cores), rng: rand.New(rand.NewPCG(1, 2)),
		logger: slog.New(slog.DiscardHandler),
	}
}

// signedMarker is a per-item error that the simulated Vault returns in place of a
// signature. A fake signature would not work, because the queue would try to verify it.
const signedMarker = "signed in a simulation"

func (v *simulatedVault) Write(ctx context.Context, _ string, in, out any) (vaultapi.Meta, error) {
	req, _ := in.(*batchRequest)
	resp, _ := out.(*batchResponse)
	if err := v.sign(ctx, len(req.BatchInput)); err != nil {
		return vaultapi.Meta{}, err
	}
	for _, input := range req.BatchInput {
		resp.Results = append(resp.Results, batchResult{Reference: input.Reference, Error: signedMarker})
	}
	return vaultapi.Meta{}, nil
}

func (v *simulatedVault) sign(ctx context.Context, items int) error {
	time.Sleep(v.roundTrip / 2)
	defer time.Sleep(v.roundTrip / 2)
	work := requestCost + time.Duration(items)*v.key.cost
	work = work*9/10 + v.jitter(work/5)
	if !v.admit(items, work) {
		return vaultapi.ErrRateLimited
	}
	defer v.release()
	const timeSlice = 10 * time.Millisecond // the time slice of Go's scheduler
	for ; work > 0; work -= timeSlice {
		v.busyCores <- struct{}{}
		time.Sleep(min(work, timeSlice))
		<-v.busyCores
	}
	return ctx.Err() // Vault finishes a batch even after the request has timed out
}

// jitter returns a random duration below limit, drawn from a generator with a fixed seed.
func (v *simulatedVault) jitter(limit time.Duration) time.Duration {
	v.mu.Lock()
	defer v.mu.Unlock()
	return time.Duration(v.rng.Int64N(int64(limit)))
}

func (v *simulatedVault) admit(items int, work time.Duration) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if now := time.Now().Unix(); now != v.quotaSecond {
		v.quotaSecond, v.admitted = now, 0
	}
	if time.Now().Before(v.blockedUntil) {
		return false
	}
	if v.quota > 0 && v.admitted >= v.quota {
		v.blockedUntil = time.Now().Add(v.blockInterval)
		return false
	}
	v.admitted++
	v.cpu += work
	v.signed += items
	v.inUse++
	v.maxInUse = max(v.maxInUse, v.inUse)
	return true
}

func (v *simulatedVault) release() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.inUse--
}

func (v *simulatedVault) resetCPU() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.cpu, v.signed = 0, 0
}

// A simulatedJournal, like the real one, runs one sync at a time, which covers the batches that
// were written before it began.
type simulatedJournal struct {
	nopJournal

	syncTime time.Duration
	written  atomic.Int64 // batches
	synced   chan int64   // holds the number of synced batches, except during a sync
}

func newSimulatedJournal(syncTime time.Duration) *simulatedJournal {
	j := &simulatedJournal{syncTime: syncTime, synced: make(chan int64, 1)}
	j.synced <- 0
	return j
}

func (j *simulatedJournal) RecordIntent(batch []*signer.Request) (audit.Receipt, error) {
	start, n := time.Now(), j.written.Add(1)
	synced := <-j.synced
	if synced < n {
		synced = j.written.Load()
		time.Sleep(j.syncTime)
	}
	j.synced <- synced

	receipt, err := j.nopJournal.RecordIntent(batch)
	receipt.SyncTime = time.Since(start)
	return receipt, err
}

// A signFunc requests one signature and reports whether it succeeded.
type signFunc func(ctx context.Context) bool

// newQueue returns a signFunc that uses a new queue.
func (v *simulatedVault) newQueue(t *testing.T) signFunc {
	t.Helper()
	q := New(Config{Vault: v, InFlight: v.inFlight, BatchMax: 128, QueueMax: 4096, Logger: v.logger, Journal: newSimulatedJournal(v.syncTime)})
	t.Cleanup(func() { _ = q.Close(context.Background()) })
	key := signer.Key{Ring: "ring", Version: 1, Algorithm: v.key.alg}
	var ids atomic.Int64
	return func(ctx context.Context) bool {
		_, err := q.Sign(ctx, &signer.Request{Key: key, Record: audit.Record{JTI: strconv.FormatInt(ids.Add(1), 10)}})
		return strings.HasSuffix(err.Error(), signedMarker)
	}
}

type measurement struct {
	rate        float64       // signatures per second
	cpu         time.Duration // Vault CPU time per signature
	failed      int           // includes failures during the warm-up
	maxInFlight int
}

func (m measurement) String() string {
	return fmt.Sprintf("%.0f/s, %d µs, %d failed", m.rate, m.cpu.Microseconds(), m.failed)
}

// measureDirect measures performance without a queue, with every caller sending its
// requests directly to Vault.
func (s scenario) measureDirect(t *testing.T) (m measurement) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		v := s.newVault()
		m = v.measure(t.Context(), 2*s.callers, func(ctx context.Context) bool { return v.sign(ctx, 1) == nil })
	})
	return m
}

// measureQueued measures performance when the callers share a queue. Timing starts after
// the queue has adapted to the load.
func (s scenario) measureQueued(t *testing.T) (m measurement) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		v := s.newVault()
		m = v.measure(t.Context(), 20*s.callers+500, v.newQueue(t))
	})
	return m
}

// maxThinkTime bounds the random delay before each call, which keeps the callers from
// running in lockstep.
const maxThinkTime = 100 * time.Microsecond

// measure makes warmUp untimed calls and then times a fixed number of calls. The load
// continues until the last timed call has returned.
func (v *simulatedVault) measure(ctx context.Context, warmUp int, sign signFunc) (m measurement) {
	timedCalls := 10*v.callers + 400
	var (
		mu                sync.Mutex
		started, finished int
		total             time.Duration // total duration of the timed calls, including think times
		callers           sync.WaitGroup
	)

	next := func() (n int, more bool) {
		mu.Lock()
		defer mu.Unlock()
		if started++; started == warmUp {
			v.resetCPU()
		}
		return started, finished < timedCalls
	}

	for range v.callers {
		callers.Go(func() {
			for n, more := next(); more; n, more = next() {
				start := time.Now()
				time.Sleep(v.jitter(maxThinkTime))
				ok := sign(ctx)
				mu.Lock()
				if !ok {
					m.failed++
				}
				if n > warmUp && n <= warmUp+timedCalls {
					finished++
					total += time.Since(start)
				}
				mu.Unlock()
			}
		})
	}
	callers.Wait()

	m.rate = float64(v.callers*timedCalls) / total.Seconds() // Little's law
	m.cpu = v.cpu / time.Duration(v.signed)
	m.maxInFlight = v.maxInUse
	return m
}

// requestDeadline is how long Signet allows for handling an HTTP request.
const requestDeadline = 3 * time.Second

// measureQueuedBetween runs the callers against a new queue and measures the rate in the
// interval [from, to]. Unlike measureQueued, it measures over whole quota intervals and
// gives each call a deadline.
func (s scenario) measureQueuedBetween(t *testing.T, from, to time.Duration) (m measurement) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		v := s.newVault()
		m = v.measureBetween(t.Context(), from, to, v.newQueue(t))
	})
	return m
}

func (v *simulatedVault) measureBetween(ctx context.Context, from, to time.Duration, sign signFunc) measurement {
	var signed, failed atomic.Int64
	start := time.Now()
	var callers sync.WaitGroup
	for range v.callers {
		callers.Go(func() {
			for time.Since(start) < to {
				time.Sleep(v.jitter(maxThinkTime))
				ctx, cancel := context.WithTimeout(ctx, requestDeadline)
				ok := sign(ctx)
				cancel()
				if now := time.Since(start); !ok {
					failed.Add(1)
				} else if now >= from && now < to {
					signed.Add(1)
				}
			}
		})
	}
	callers.Wait()
	return measurement{rate: float64(signed.Load()) / (to - from).Seconds(), failed: int(failed.Load())}
}
