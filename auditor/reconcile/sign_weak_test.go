package reconcile_test

import (
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/reconcile"
)

// incompleteBatches record one token so that the reader takes its batch for incomplete. They
// return the batch, which still needs its request and its outcome.
var incompleteBatches = map[string]func(w *world) *batch{
	"outcome long after a crash": func(w *world) *batch {
		b := w.recordIntents("r1", w.newToken(ring))
		w.start("r1")
		for range 6 {
			w.advance(time.Minute)
			w.issueTokens("r1", ring, 1)
			w.issueTokens("r2", hmacRing, 1)
		}
		return b
	},
	"batch that begins at an earlier record": func(w *world) *batch {
		intent := w.newToken(ring)
		intent.Batch = w.chain("r1").Seq
		return &batch{replica: "r1", ring: ring, items: []audit.Record{w.write("r1", intent)}}
	},
}

func TestIncompleteBatchExplainsOnlyItsInputs(t *testing.T) {
	for name, record := range incompleteBatches {
		t.Run(name, func(t *testing.T) {
			w := worldWith(unhashedLog, func(w *world) {
				b := record(w)
				w.sign(b).items[0].input = w.newInput()
				w.recordOutcome(b, audit.OutcomeIssued)
			})

			w.compare(t).wantKinds(t, name, reconcile.UndeclaredSignature)
		})
	}
}

func TestIncompleteBatchNeedsAHead(t *testing.T) {
	for name, record := range incompleteBatches {
		t.Run(name, func(t *testing.T) {
			forEachForm(t, func(t *testing.T, form logForm) {
				w := worldWith(form, func(w *world) {
					b := record(w)
					w.sign(b).head = ""
					w.recordOutcome(b, audit.OutcomeIssued)
				})

				w.compare(t).wantKinds(t, name, reconcile.NotEvaluated)
			})
		})
	}
}

// Sequence numbers restart in each chain, so two batches of a replica can have the same number.
func TestCrashInAnotherChainExplainsNoRemovedRecord(t *testing.T) {
	forEachForm(t, func(t *testing.T, form logForm) {
		w := worldWith(form, func(w *world) {
			w.startWithoutFile("r1")
			w.recordIntents("r1", w.newToken(ring))
			w.startWithoutFile("r1")
			w.issueTokens("r1", ring, 1)
			w.removeSecondToLastRecord("r1")
		})

		w.compare(t).wantKinds(t, "record removed", reconcile.UndeclaredSignature, reconcile.BrokenChain)
	})
}
