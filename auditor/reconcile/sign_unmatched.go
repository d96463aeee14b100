package reconcile

import (
	"time"

	"signet/auditor/logscan"
)

// unmatchedEntries holds each Vault request or batch of intent records until its
// counterpart arrives from the other log. Normally that takes milliseconds.
type unmatchedEntries struct {
	cfg      *Config
	early    *earlyRequests
	requests logscan.Queue[uint64, *signRequest] // keyed by request ID hash
	batches  logscan.Queue[uint64, batch]        // keyed by request ID hash

	// Entries that have waited longer than matchWindow are paired at the end of the run.
	oldRequests []*signRequest
	senders     quota[sender]                // of the oldRequests in the audit period
	oldBatches  logscan.Queue[uint64, batch] // oldest first
	oldIssued   int                          // running total of tokens and canaries added to oldBatches
	lost        []lostBatch                  // batches with no request ID, because the response was lost
	overflow    int                          // signatures in the requests that were dropped at the Config.MaxUnmatched limit
	dropped     int                          // issued tokens in the batches that were dropped at the same limit
	lastDropped time.Time                    // time of the last dropped batch

	strays       []strayIntents
	lostOverflow map[replicaMinute]bool // when lost batches were dropped at the same limit
}

type replicaMinute struct {
	replica *replica
	minute  int64 // since the Unix epoch
}

// matchWindow is how long a request or batch is held while waiting for its counterpart. It
// is much longer than normal clock skew.
const matchWindow = 10 * time.Minute

func (u *unmatchedEntries) request(id uint64) *signRequest {
	if r := u.requests.Get(id); r != nil {
		return *r
	}
	return nil
}

func (u *unmatchedEntries) keepBatch(id uint64, b *batch) {
	u.early.claim(id)
	// If another batch claims the same request, store this one under an ID that does not
	// match any request.
	for u.batches.Get(id) != nil {
		id++
	}
	*u.batches.Add(id) = *b
}

func (u *unmatchedEntries) keepLost(b *batch, inputLines []byte) (kept bool) {
	if len(u.lost) < u.cfg.MaxUnmatched {
		u.lost = append(u.lost, newLostBatch(b, inputLines))
		if b.outcome.IsZero() {
			u.strays = append(u.strays, newStrayIntents(b))
		}
		return true
	}
	if u.lostOverflow == nil {
		u.lostOverflow = map[replicaMinute]bool{}
	}
	u.lostOverflow[replicaMinute{b.replica, b.at.Unix() / 60}] = true
	return false
}

// expire moves entries that have waited too long to oldRequests and oldBatches.
func (u *unmatchedEntries) expire(now time.Time) {
	before := now.Add(-matchWindow)
	// Also expire entries dated far in the future, because they would block the queue.
	expired := func(at time.Time) bool { return at.Before(before) || !logscan.Plausible(at) }
	done := func(r *signRequest) bool { return expired(r.Time) || u.early.needNotWait(r, now, u.requests.Len()) }

	for id, r := u.requests.Oldest(); r != nil && done(*r); id, r = u.requests.Oldest() {
		switch r := *r; {
		case u.oldBatches.Get(id) == nil && u.early.skipRequest(r, len(u.oldRequests)):
		case u.admit(r):
			u.oldRequests = append(u.oldRequests, r)
		default:
			u.overflow += u.cfg.countInPeriod(r.Time, r.numSignatures)
		}
		u.requests.Delete(id)
	}

	for id, b := u.batches.Oldest(); b != nil && expired(b.at); id, b = u.batches.Oldest() {
		if u.oldBatches.Len() >= u.cfg.MaxUnmatched {
			u.dropOldestBatch() // the oldest batch probably predates Vault's audit log
		}
		if !u.early.skipBatch(id, b, u.oldBatches.Len()) {
			u.oldBatches.Set(id, *b)
		}
		u.oldIssued += b.issued
		u.batches.Delete(id)
	}
}

// admit reports whether oldRequests has room for r.
func (u *unmatchedEntries) admit(r *signRequest) bool {
	if !u.cfg.inPeriod(r.Time) {
		return len(u.oldRequests) < u.cfg.MaxUnmatched
	}
	return u.senders.admit(r.sender(), len(u.oldRequests), u.cfg.MaxUnmatched)
}

func (u *unmatchedEntries) dropOldestBatch() {
	id, b := u.oldBatches.Oldest()
	u.dropped += u.cfg.countInPeriod(b.at, b.issued)
	u.lastDropped = b.at
	u.oldBatches.Delete(id)
}
