package reconcile

import (
	"time"

	"signet/admin/auditor/logscan"
)

// unmatched keeps the requests and batches that have not met their counterparts. The record with a request's id is
// written milliseconds after the request. So in honest logs, next to nothing is kept for long.
type unmatched struct {
	cfg      *Config
	requests logscan.Queue[uint64, signRequest] // by the hashes of their ids
	batches  logscan.Queue[uint64, batch]       // by the hashes of their requests' ids

	// What has waited for longer than maxApart is joined at the end.
	oldRequests []signRequest
	oldBatches  logscan.Queue[uint64, batch] // the oldest first
	oldIssued   int                          // the issued tokens and canaries that were added to oldBatches
	lost        []batch                      // without a request id, because their replicas got no answer
	notKept     int                          // signatures in requests that were not kept
	dropped     int                          // issued tokens in batches that were not kept
	lastDropped time.Time                    // of the last of these batches
}

// maxApart is how long a request and its batch wait for each other. It is far longer than clocks differ.
const maxApart = 10 * time.Minute

func (u *unmatched) keepBatch(id uint64, b *batch) {
	for u.batches.Get(id) != nil { // another batch names the same request, so this one gets an id that no request has
		id++
	}
	*u.batches.Add(id) = *b
}

func (u *unmatched) keepLost(b *batch) {
	if len(u.lost) < u.cfg.MaxUnmatched {
		u.lost = append(u.lost, *b)
	}
}

// expire moves what was made before a time out of the queues.
func (u *unmatched) expire(before time.Time) {
	// An entry from the far future would block its queue.
	expired := func(at time.Time) bool { return at.Before(before) || !logscan.Plausible(at) }
	for id, r := u.requests.Oldest(); r != nil && expired(r.Time); id, r = u.requests.Oldest() {
		if len(u.oldRequests) < u.cfg.MaxUnmatched {
			u.oldRequests = append(u.oldRequests, *r)
		} else {
			u.notKept += u.cfg.ifJudged(r.Time, r.signed)
		}
		u.requests.Delete(id)
	}
	for id, b := u.batches.Oldest(); b != nil && expired(b.at); id, b = u.batches.Oldest() {
		if u.oldBatches.Len() >= u.cfg.MaxUnmatched {
			u.dropOldestBatch() // most probably it is older than Vault's log
		}
		u.oldBatches.Set(id, *b)
		u.oldIssued += b.issued
		u.batches.Delete(id)
	}
}

func (u *unmatched) dropOldestBatch() {
	id, b := u.oldBatches.Oldest()
	u.dropped += u.cfg.ifJudged(b.at, b.issued)
	u.lastDropped = b.at
	u.oldBatches.Delete(id)
}
