package journal

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"golang.org/x/time/rate"

	"signet/audit"
)

// maxBuffered caps the events held while writes are failing. It applies separately to
// Journal.queue and the eventBuffer. Outcomes need no cap: signing stops during an outage,
// so they come only from requests already in flight.
const maxBuffered = 1024

// Anyone can trigger failed authentications, and any client can trigger rejections. To keep
// these from filling the disk, events above this rate are summarized; see [Journal.Emit].
const (
	floodRate  = 20 // records per second, for each of the two events
	floodBurst = 100
)

// A floodKey groups rate-limited events into one summary record. It excludes
// caller-controlled values such as the client ID, which keeps the number of summaries
// small.
type floodKey struct {
	event          audit.Event
	endpoint, code string
}

// Emit records an event other than an intent or outcome. The caller sets the event's own
// fields, and the journal sets the common ones. Emit does not block; Run or the next
// RecordIntent writes the record.
//
// While writes are failing, events beyond maxBuffered are dropped and their number is
// recorded later. Excess rejections and failed authentications are summarized once a
// second.
func (j *Journal) Emit(r audit.Record) {
	r.Time = j.cfg.Now()
	j.events.add(r)
}

// An eventBuffer holds events until the journal's next write. Its lock is never held during
// a write, so Emit never waits for the disk.
type eventBuffer struct {
	wake    chan struct{} // signals [Journal.Run]
	dropped prometheus.Counter

	mu      sync.Mutex // guards the fields below
	records []audit.Record
	lost    int                           // number of events dropped since the last call to moveTo
	limits  map[audit.Event]*rate.Limiter // events with no limiter are never summarized
	floods  map[floodKey]int              // events rate-limited since the last call to summarize
}

func newEventBuffer(registerer prometheus.Registerer) *eventBuffer {
	return &eventBuffer{
		wake: make(chan struct{}, 1),
		dropped: promauto.With(registerer).NewCounter(prometheus.CounterOpts{
			Name: "signet_audit_records_lost_total", Help: "Records dropped during a prolonged write failure. Records of signatures are never dropped.",
		}),
		limits: map[audit.Event]*rate.Limiter{
			audit.EventAuthenticationFailed: rate.NewLimiter(floodRate, floodBurst),
			audit.EventRejected:             rate.NewLimiter(floodRate, floodBurst),
		},
		floods: map[floodKey]int{},
	}
}

// add buffers r, or just counts it if its event is over the rate limit.
func (b *eventBuffer) add(r audit.Record) {
	b.mu.Lock()
	defer b.mu.Unlock()
	limit := b.limits[r.Event]
	if limit != nil && !limit.AllowN(r.Time, 1) {
		b.floods[floodKey{r.Event, r.Endpoint, r.Code}]++
		return
	}
	b.push(r)
}

// summarize buffers one record per floodKey with the number of rate-limited events.
func (b *eventBuffer) summarize(now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for f, count := range b.floods {
		b.push(audit.Record{Time: now, Event: f.event, Endpoint: f.endpoint, Code: f.code, Count: count})
	}
	clear(b.floods)
}

// push buffers r, or drops it if the buffer is full. b.mu must be held.
//
// Derivation records are never dropped, because an auditor would treat a derivation that
// appears only in Vault's audit log as an attack. They are rare, occurring only after
// authenticating to Vault or rotating a key.
func (b *eventBuffer) push(r audit.Record) {
	if len(b.records) >= maxBuffered && r.Event != audit.EventDerived {
		b.lost++
		b.dropped.Inc()
		return
	}
	b.records = append(b.records, r)
	select {
	case b.wake <- struct{}{}:
	default: // a wakeup is already pending
	}
}

// moveTo drains the buffer onto queue, followed by a count of any dropped events, and
// returns the result.
func (b *eventBuffer) moveTo(queue []audit.Record, now time.Time) []audit.Record {
	b.mu.Lock()
	defer b.mu.Unlock()
	queue = append(queue, b.records...)
	b.records = b.records[:0]
	if b.lost > 0 {
		queue = append(queue, audit.Record{Event: audit.EventLost, Time: now, Count: b.lost})
		b.lost = 0
	}
	return queue
}
