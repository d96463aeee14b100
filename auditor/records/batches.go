package records

import (
	"iter"
	"time"

	"signet/audit"
	"signet/auditor/logscan"
)

// Batches holds each batch of intent records until the batch's outcome record is read.
// Signet writes an intent record for each signature before it sends a batch to Vault.
// Afterward, it writes one outcome record for the whole batch.
//
// The type parameter B is the state that the caller keeps for each batch. Records must be
// added in chronological order. The zero value is ready to use.
type Batches[B any] struct {
	open logscan.Queue[batchID, openBatch[B]]
}

// A batchID identifies a batch. It includes the chain because sequence numbers restart at 1
// in each chain.
type batchID struct {
	chain    int    // see [Record.Chain]
	firstSeq uint64 // Seq of the batch's first record; the batch's records all store it in their Batch field
}

type openBatch[B any] struct {
	started time.Time
	state   B
}

// Forever is a time later than any timestamp in a log. Its year has five digits, whereas
// RFC 3339 allows only four.
var Forever = time.Date(99_999, 1, 1, 0, 0, 0, 0, time.UTC)

const (
	// maxWait is the longest expected delay between an intent record and its outcome
	// record.
	maxWait = 5 * time.Minute
	// maxOpen limits the number of batches that are waiting for an outcome.
	maxOpen = 8192
)

// AddIntent looks up the batch that an intent record belongs to, creating the batch if
// necessary. It returns the batch's state for the caller to update.
func (bs *Batches[B]) AddIntent(chain int, firstSeq uint64, at time.Time) (state *B, isNew bool) {
	id := batchID{chain: chain, firstSeq: firstSeq}
	if b := bs.open.Get(id); b != nil {
		return &b.state, false
	}
	b := bs.open.Add(id)
	b.started = at
	return &b.state, true
}

// Settle removes a batch and returns its state. Call it when the batch's outcome record is
// read. It returns false if no such batch is pending.
func (bs *Batches[B]) Settle(chain int, firstSeq uint64) (state B, ok bool) {
	id := batchID{chain: chain, firstSeq: firstSeq}
	b := bs.open.Get(id)
	if b == nil {
		return state, false
	}
	return bs.take(id, b), true
}

// Expire removes and yields the batches that have waited too long for an outcome, as
// happens when a process crashes before writing one. It also evicts the oldest batches if
// too many are pending. Call it with the time of each intent record before adding that
// record, and call it with [Forever] after the last record.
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
	*b = openBatch[B]{} // release the state, because the queue keeps this element for reuse
	bs.open.Delete(id)
	return state
}

// OutcomeOf returns the outcome of the intent record at the given zero-based index in its
// batch. The first two arguments are the Outcome and Outcomes fields of the batch's outcome
// record.
func OutcomeOf(batchOutcome audit.Outcome, itemOutcomes []audit.Outcome, index uint64) audit.Outcome {
	switch {
	case len(itemOutcomes) == 0:
		return batchOutcome
	case index < uint64(len(itemOutcomes)):
		return itemOutcomes[index]
	}
	return ""
}
