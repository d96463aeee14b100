package records

import (
	"iter"
	"time"

	"signet/admin/auditor/logscan"
	"signet/audit"
)

// Batches holds intent records until their outcome is read. Signet writes an intent record
// for each signature before sending a batch to Vault, and one outcome record for the batch
// afterward.
//
// B is the caller's state for a batch. Records must be passed in chronological order. The
// zero value is ready to use.
type Batches[B any] struct {
	open logscan.Queue[batchID, openBatch[B]]
}

// A batchID includes the chain because sequence numbers restart at 1 in each chain.
type batchID struct {
	chain int    // see [Record.Chain]
	first uint64 // Seq of the batch's first record, which the others carry in Batch
}

type openBatch[B any] struct {
	started time.Time
	state   B
}

// Forever is later than any timestamp in a log, because RFC 3339 years have four digits.
var Forever = time.Date(99_999, 1, 1, 0, 0, 0, 0, time.UTC)

const (
	// maxWait is the longest delay between an intent record and its outcome.
	maxWait = 5 * time.Minute
	maxOpen = 8192
)

// AddIntent returns the state of an intent record's batch, for the caller to update.
func (bs *Batches[B]) AddIntent(chain int, first uint64, at time.Time) (state *B, isNew bool) {
	id := batchID{chain: chain, first: first}
	if b := bs.open.Get(id); b != nil {
		return &b.state, false
	}
	b := bs.open.Add(id)
	b.started = at
	return &b.state, true
}

// Settle removes and returns a batch whose outcome was read. ok is false if no such batch is pending.
func (bs *Batches[B]) Settle(chain int, first uint64) (state B, ok bool) {
	id := batchID{chain: chain, first: first}
	b := bs.open.Get(id)
	if b == nil {
		return state, false
	}
	return bs.take(id, b), true
}

// Expire removes and yields the batches whose process died before writing an outcome. Call
// it with each intent record's time before adding the record, and finally with [Forever].
func (bs *Batches[B]) Expire(now time.Time) iter.Seq[B] {
	return func(yield func(B) bool) {
		for id, oldest := bs.open.Oldest(); oldest != nil; id, oldest = bs.open.Oldest() {
			expired := now.Sub(oldest.started) > maxWait
			if !expired && bs.open.Len() < maxOpen {
				return
			}
			if !yield(bs.take(id, oldest)) {
				return
			}
		}
	}
}

func (bs *Batches[B]) take(id batchID, b *openBatch[B]) B {
	state := b.state
	*b = openBatch[B]{} // the queue retains this element
	bs.open.Delete(id)
	return state
}

// OutcomeOf returns the outcome of the intent record at a zero-based index in its batch.
// The arguments all and each are the Outcome and Outcomes fields of the batch's outcome record.
func OutcomeOf(all audit.Outcome, each []audit.Outcome, index uint64) audit.Outcome {
	switch {
	case len(each) == 0:
		return all
	case index < uint64(len(each)):
		return each[index]
	}
	return ""
}
