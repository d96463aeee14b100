package journal

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"golang.org/x/time/rate"

	"signet/audit"
)

// maxBuffered limits the number of events that are held in memory while writes are failing.
// It applies separately to Journal.queue and to the eventBuffer. Outcome records need no
// limit, because signing stops during an outage and only requests that were already in
// flight can add more.
const maxBuffered = 1024

// Anyone can trigger failed authentications, and any client can trigger rejections. To keep
// a flood of these events from filling the disk, the journal summarizes those that exceed
// this rate limit; see [Journal.Emit].
const (
	floodRate  = 20 // records per second, for each of the two event types
	floodBurst = 100
)

// A floodKey identifies the rate-limited events that share one summary record. To keep the
// number of summaries small, it excludes values that the requester controls, such as the
// client ID.
type floodKey struct {
	event          audit.Event
	endpoint, code string
}

// Emit records an event other than an intent or an outcome. The caller sets the
// event-specific fields, and the journal sets the common ones. Emit does not block; the
// record is written later by Run or by the next call to RecordIntent.
//
// While writes are failing, events in excess of maxBuffered are dropped, and the number of
// dropped events is recorded later. Rejections and failed authentications that exceed the
// rate limit are counted and written as summary records once a second.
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
	limits  map[audit.Event]*rate.Limiter // event types without a limiter are never summarized
	floods  map[floodKey]int              // counts of events rate-limited since the last call to summarize
}

func newEventBuffer(registerer prometheus.Registerer) *eventBuffer {
	return &eventBuffer{
		wake: make(chan struct{}, 1),
		dropped: promauto.With(registerer).NewCounter(prometheus.CounterOpts{
			Name: "signet_audit_records_lost_total",
			Help: "Records dropped during a prolonged write failure. Records of signatures are never dropped.",
		}),
		limits: map[audit.Event]*rate.Limiter{
			audit.EventAuthenticationFailed: rate.NewLimiter(floodRate, floodBurst),
			audit.EventRejected:             rate.NewLimiter(floodRate, floodBurst),
		},
		floods: map[floodKey]int{},
	}
}

// add buffers r. If r's event type has exceeded its rate limit, add only counts the record.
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

// summarize buffers one summary record for each floodKey. The record holds the number of
// events that were rate-limited.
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
// Records of key derivations are never dropped, because an auditor would treat a derivation
// that appears only in Vault's audit log as an attack. Such records are rare: they occur
// only after Signet authenticates to Vault or after a key is rotated.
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

// moveTo moves the buffered events to the end of queue and returns the extended slice. If
// any events were dropped, it also appends a record of how many.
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
