package records

import (
	"iter"
	"time"

	"signet/admin/auditor/logscan"
	"signet/audit"
)

// Batches keeps the declarations of each request to Vault until their outcome is read. A declaration is a record that
// Signet writes before it asks Vault for a signature; those of one request are a batch. After the request, one more
// record has the outcome of the whole batch, such as "issued".
//
// B is what the caller keeps of a batch. Records must be passed in the order of their times. The zero value is empty.
type Batches[B any] struct {
	open logscan.Queue[batchID, openBatch[B]]
}

// batchID names a batch. Processes that have no file with earlier records all count from 1, but begin chains of their
// own.
type batchID struct {
	chain int    // see [Record.Chain]
	first uint64 // the number of the batch's first record, which its other records have as Batch
}

type openBatch[B any] struct {
	begun time.Time
	kept  B
}

// Forever is later than any timestamp in a log, because RFC 3339 years have four digits.
var Forever = time.Date(99_999, 1, 1, 0, 0, 0, 0, time.UTC)

const (
	// maxWait is how long after a declaration its outcome may come.
	maxWait = 5 * time.Minute
	maxOpen = 8192
)

// Declare returns what is kept of the batch of a declaration, for the caller to add to.
func (bs *Batches[B]) Declare(chain int, first uint64, at time.Time) (kept *B, isNew bool) {
	id := batchID{chain: chain, first: first}
	if b := bs.open.Get(id); b != nil {
		return &b.kept, false
	}
	b := bs.open.Add(id)
	b.begun = at
	return &b.kept, true
}

// Settle takes out the batch whose outcome was read. ok is false if no declaration of it is waiting.
func (bs *Batches[B]) Settle(chain int, first uint64) (kept B, ok bool) {
	id := batchID{chain: chain, first: first}
	b := bs.open.Get(id)
	if b == nil {
		return kept, false
	}
	return bs.take(id, b), true
}

// GiveUp takes out the batches whose outcomes will not come any more, because their processes have died. It is called
// before each declaration with its time, and after the last record with [Forever].
func (bs *Batches[B]) GiveUp(now time.Time) iter.Seq[B] {
	return func(yield func(B) bool) {
		for id, oldest := bs.open.Oldest(); oldest != nil; id, oldest = bs.open.Oldest() {
			hasExpired := now.Sub(oldest.begun) > maxWait
			if !hasExpired && bs.open.Len() < maxOpen {
				return
			}
			if !yield(bs.take(id, oldest)) {
				return
			}
		}
	}
}

func (bs *Batches[B]) take(id batchID, b *openBatch[B]) B {
	kept := b.kept
	*b = openBatch[B]{} // the queue keeps this memory
	bs.open.Delete(id)
	return kept
}

// OutcomeOf returns the outcome of a declaration. all and each are Outcome and Outcomes of the record with the outcome of
// its batch, and index is the declaration's place in the batch, from 0.
func OutcomeOf(all audit.Outcome, each []audit.Outcome, index uint64) audit.Outcome {
	switch {
	case len(each) == 0:
		return all
	case index < uint64(len(each)):
		return each[index]
	}
	return ""
}
