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
			w.removeSecondToLastRecord()
		})

		w.compare(t).wantKinds(t, "record removed", reconcile.UndeclaredSignature, reconcile.BrokenChain)
	})
}

func TestIncompleteBatchIsComparedLikeAnyOther(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*world, *entry)
		want   reconcile.Kind
	}{
		"another input after one that fails": {
			change: func(w *world, e *entry) {
				e.items[0].failed = true
				e.items = append(e.items, w.undeclaredItem())
			},
			want: reconcile.UndeclaredSignature,
		},
		"another key": {
			change: func(_ *world, e *entry) { e.path = "transit/hmac/" + hmacRing },
			want:   reconcile.UndeclaredSignature,
		},
		"another version": {
			change: func(_ *world, e *entry) { e.version, e.items[0].version = 2, 2 },
			want:   reconcile.WrongVersion,
		},
	} {
		for shape, record := range incompleteBatches {
			t.Run(name+"/"+shape, func(t *testing.T) {
				forEachForm(t, func(t *testing.T, form logForm) {
					w := worldWith(form, func(w *world) {
						b := record(w)
						c.change(w, w.sign(b))
						w.recordOutcome(b, audit.OutcomeIssued)
					})

					w.compare(t).wantKinds(t, name, c.want)
				})
			})
		}
	}
}

// A replica continues whatever is in its file, so after a restart its heads cover an appended
// outcome, which can claim that its intent records are in an older file.
func TestAppendedOutcomeExplainsNoSignature(t *testing.T) {
	for name, c := range map[string]struct {
		after   time.Duration // the start of the records
		batch   uint64
		hasHead bool
		want    reconcile.Kind
	}{
		"long after the start": {after: 15 * time.Minute, batch: 1, hasHead: true, want: reconcile.NotEvaluated},
		"without a head":       {batch: 1, want: reconcile.NotEvaluated},
		"before the chain":     {batch: 0, hasHead: true, want: reconcile.UndeclaredSignature},
	} {
		t.Run(name, func(t *testing.T) {
			w := worldWith(unhashedLog, func(w *world) {
				for range c.after / time.Minute {
					w.advance(time.Minute)
					w.issueTokens("r1", ring, 1)
					w.issueTokens("r2", hmacRing, 1)
				}
				e := w.signUndeclaredBatch(ring, 1)
				if c.hasHead {
					e.head = audit.FormatHead(audit.Hash{1})
				}
				w.write("r1", audit.Record{Event: audit.EventBatch, Batch: c.batch, Items: 1, RequestID: e.requestID, Outcome: audit.OutcomeIssued})
				w.start("r1")
			})
			w.chain("r1").Lines = w.chain("r1").Lines[1:] // record 1 is in an older file

			w.compare(t).wantKinds(t, name, c.want)
		})
	}
}

// Vault's policy limits a single input to the derivation's label, but not the inputs of a batch.
func TestDerivationExplainsNoBatch(t *testing.T) {
	w := worldWith(hashedLog, func(w *world) { w.recordDerived(hmacRing, w.signUndeclared(hmacRing).requestID) })
	cfg := w.config()
	cfg.Hasher = nil

	compare(t, cfg, t.TempDir()).wantKinds(t, "recorded as a derivation", reconcile.UndeclaredSignature)
}

// A host that is suspended writes the outcome so late that its intent records count as abandoned.
func TestGapBeforeLateOutcomeHidesNoIntent(t *testing.T) {
	w := worldWith(hashedLog, func(w *world) {
		b := w.recordIntents("r1", w.newToken(ring))
		w.sign(b)
		for range 6 {
			w.advance(time.Minute)
			w.issueTokens("r2", hmacRing, 1)
		}
		w.write("r1", logoutOfAlice)
		w.recordOutcome(b, audit.OutcomeIssued)
		w.removeSecondToLastRecord()
	})

	w.compare(t).wantKinds(t, "an unrelated record is lost", reconcile.BrokenChain)
}
