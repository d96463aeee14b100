package journal

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"golang.org/x/time/rate"

	"signet/audit"
)

// maxNotes bounds how many notes wait while nothing can be written: so many in Journal.queue, and as many
// again that were not moved there. The outcomes of signatures need no such bound. While nothing can be
// written, Vault is asked for no signature, so outcomes come only from the requests to Vault that had
// already begun.
const maxNotes = 1024

// Anybody can send requests whose authentication fails, and any client can send requests that are
// refused. Their records must not fill the disk. So above this rate, such events get no record of
// their own, but are summed up: see [Journal.Emit].
const (
	floodRate  = 20  // records a second, for each of the two events
	floodBurst = 100 // records at once
)

// flood is what events above the limit must have in common to be summed up in one record. It has no
// value that a caller can choose freely, such as the client id, so the number of sums is small.
type flood struct {
	event          audit.Event
	endpoint, code string
}

// Emit records an event that is no declaration and no outcome. The caller sets the members of the
// event; the journal adds the others. Note does not wait until the record is written. Run writes it
// a moment later, or the next declaration does.
//
// While nothing can be written, notes wait, see maxNotes. Further notes are given up, and their
// number is recorded later. If there are too many refusals or failed authentications, their number
// is recorded once a second.
func (j *Journal) Emit(r audit.Record) {
	r.Time = j.cfg.Now()
	j.notes.add(r)
}

// notes keeps the notes that wait for the journal's next write. It has a lock of its own, which is never
// held during a write, so that nobody who notes an event waits for the disk.
type notes struct {
	wake    chan struct{}      // gets a value when there are notes for [Journal.Run] to write
	givenUp prometheus.Counter // counts the notes that are given up

	mu      sync.Mutex // guards the fields below
	waiting []audit.Record
	lost    int                           // notes given up since the last call of moveTo
	limits  map[audit.Event]*rate.Limiter // events without a limiter always get a record each
	floods  map[flood]int                 // events above the limit since the last call of sumUp
}

func newNotes(registerer prometheus.Registerer) *notes {
	return &notes{
		wake: make(chan struct{}, 1),
		givenUp: promauto.With(registerer).NewCounter(prometheus.CounterOpts{
			Name: "signet_audit_records_lost_total", Help: "Records given up because none could be written for long; never those of signatures.",
		}),
		limits: map[audit.Event]*rate.Limiter{
			audit.EventAuthenticationFailed: rate.NewLimiter(floodRate, floodBurst),
			audit.EventRejected:             rate.NewLimiter(floodRate, floodBurst),
		},
		floods: map[flood]int{},
	}
}

// add keeps a note, or only counts it if there are too many of its event.
func (n *notes) add(r audit.Record) {
	n.mu.Lock()
	defer n.mu.Unlock()
	limit := n.limits[r.Event]
	if limit != nil && !limit.AllowN(r.Time, 1) {
		n.floods[flood{r.Event, r.Endpoint, r.Code}]++
		return
	}
	n.keep(r)
}

// sumUp adds a note for each flood, with the number of its events.
func (n *notes) sumUp(now time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for f, count := range n.floods {
		n.keep(audit.Record{Time: now, Event: f.event, Endpoint: f.endpoint, Code: f.code, Count: count})
	}
	clear(n.floods)
}

// keep adds a note to those that wait, or gives it up if too many do. The caller holds n.mu.
//
// A derivation is never given up. Vault's log has the request, and without its record an auditor would
// take the request for a thief's. There are few derivations, because Signet needs them only after a login
// to Vault or a rotation.
func (n *notes) keep(r audit.Record) {
	if len(n.waiting) >= maxNotes && r.Event != audit.EventDerived {
		n.lost++
		n.givenUp.Inc()
		return
	}
	n.waiting = append(n.waiting, r)
	select {
	case n.wake <- struct{}{}:
	default: // Run has not yet taken an earlier value, which is enough
	}
}

// moveTo moves the notes to the end of a queue, and returns the queue. If notes were given up, a record
// with their number follows.
func (n *notes) moveTo(queue []audit.Record, now time.Time) []audit.Record {
	n.mu.Lock()
	defer n.mu.Unlock()
	queue = append(queue, n.waiting...)
	n.waiting = n.waiting[:0]
	if n.lost > 0 {
		queue = append(queue, audit.Record{Event: audit.EventLost, Time: now, Count: n.lost})
		n.lost = 0
	}
	return queue
}
