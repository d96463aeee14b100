package reconcile_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/reconcile"
)

// loseBatch records a batch of n tokens whose response never arrives.
func (w *world) loseBatch(n int) *batch {
	items := make([]audit.Record, n)
	for i := range items {
		items[i] = w.newToken(ring)
	}
	b := w.recordIntents("r1", items...)
	w.recordOutcome(b, audit.OutcomeUnknown)
	return b
}

func undeclared(n int) kinds { return slices.Repeat(kinds{reconcile.UndeclaredSignature}, n) }

func TestLostBatchExplainsOnlyItsOwnInputs(t *testing.T) {
	const size = 3
	forEachForm(t, func(t *testing.T, form logForm) {
		got := worldWith(form, func(w *world) { w.sign(w.loseBatch(size)) }).compare(t)
		got.wantKinds(t, "unchanged")
		if got.summary.Retries != 1 {
			t.Errorf("got %d retries, want 1", got.summary.Retries)
		}
		for i := range size {
			w := worldWith(form, func(w *world) { w.sign(w.loseBatch(size)).items[i].input = w.newInput() })
			w.compare(t).wantKinds(t, fmt.Sprint("input ", i, " replaced"), undeclared(size)...)
		}
		w := worldWith(form, func(w *world) {
			b := w.loseBatch(size)
			w.sign(b).items[size-1].input = w.newInput()
			w.sign(b)
		})
		got = w.compare(t)
		got.wantKinds(t, "forged before the genuine request", undeclared(size)...)
		if forged := w.entries[w.eventStart].requestID; len(got.findings) > 0 && got.findings[0].RequestID != forged {
			t.Errorf("got request %s, want the forged request %s", got.findings[0].RequestID, forged)
		}
	})
}

func TestLostBatchWithoutHashesIsNotEvaluated(t *testing.T) {
	w := worldWith(hashedLog, func(w *world) { w.sign(w.loseBatch(3)).items[2].input = w.newInput() })
	for cause, change := range map[string]func(*reconcile.Config){
		"no Vault token was provided": func(cfg *reconcile.Config) { cfg.Hasher = nil },
		"the request to Vault failed": func(cfg *reconcile.Config) { cfg.Hasher = brokenHasher{} },
		"the log's hashes could not be matched": func(cfg *reconcile.Config) {
			cfg.Log.Stdin = bytes.NewReader(w.logPart(otherSalt, 0, len(w.entries)))
		},
	} {
		cfg := w.config()
		change(&cfg)
		got := compare(t, cfg, t.TempDir())
		got.withoutAnchors().wantKinds(t, cause, reconcile.NotEvaluated)
		if want := "could not be compared because " + cause; !strings.Contains(fmt.Sprint(got.findings), want) || got.summary.Retries != 0 {
			t.Errorf("got %d retries and %+v, want no retry and a message with %q", got.summary.Retries, got.findings, want)
		}
	}
}

// Whenever Vault fails, a forged batch must not pass, and a genuine one must not be accused.
func TestVaultFailsWhileLostBatchIsCompared(t *testing.T) {
	for forged, worst := range map[bool]reconcile.Verdict{false: reconcile.Clean, true: reconcile.Found} {
		w := worldWith(hashedLog, func(w *world) {
			if e := w.sign(w.loseBatch(3)); forged {
				e.items[2].input = w.newInput()
			}
		})
		var verdicts []reconcile.Verdict
		for limit := range int64(12) {
			cfg := w.config()
			cfg.Hasher = &exhaustedHasher{limit: limit}
			verdicts = append(verdicts, compare(t, cfg, t.TempDir()).summary.Verdict)
		}
		if want := []reconcile.Verdict{reconcile.Inconclusive, worst}; !slices.Equal(slices.Compact(slices.Clone(verdicts)), want) {
			t.Errorf("forged %t: got %q with ever more hashes, want %q", forged, verdicts, want)
		}
	}
}

func TestLostBatchWithoutHashesExplainsOneRequest(t *testing.T) {
	cfg := worldWith(hashedLog, func(w *world) {
		b := w.loseBatch(2)
		w.sign(b)
		w.sign(b)
	}).config()
	cfg.Hasher = nil
	compare(t, cfg, t.TempDir()).wantKinds(t, "signed twice", append(undeclared(2), reconcile.NotEvaluated)...)
}

// A request that cannot be compared must leave a batch to the request that has its inputs.
func TestUncomparedRequestYieldsItsBatch(t *testing.T) {
	cfg := worldWith(hashedLog, func(w *world) {
		older, newer := w.loseBatch(2), w.loseBatch(2)
		w.sign(newer)
		w.form = unhashedLog
		w.sign(older)
	}).config()
	cfg.Hasher = nil
	compare(t, cfg, t.TempDir()).wantKinds(t, "hashed, then unhashed", reconcile.NotEvaluated)
}

func TestMalformedLostBatchExplainsNothing(t *testing.T) {
	for name, inputs := range map[string][]string{"empty input": {"", "b"}, "two lines": {"a\nb"}} {
		cfg := worldWith(hashedLog, func(w *world) {
			var items []audit.Record
			for _, input := range inputs {
				items = append(items, w.newToken(ring))
				items[len(items)-1].Input = input
			}
			w.recordOutcome(w.recordIntents("r1", items...), audit.OutcomeUnknown)
			w.signUndeclaredBatch(ring, 2)
		}).config()
		cfg.Hasher = nil
		compare(t, cfg, t.TempDir()).wantKinds(t, name, undeclared(2)...)
	}
}

// During an outage, every batch is lost. Vault signs every fourth one when it resumes, newest
// first, so that each request is compared with all older batches.
func TestOutageHashesEachInputAtMostOnce(t *testing.T) {
	const batches, size, every = 200, 5, 4

	hashes := func(signed bool) int64 {
		w := worldWith(hashedLog, func(w *world) {
			var lost []*batch
			for range batches {
				lost = append(lost, w.loseBatch(size))
				w.advance(time.Second)
			}
			for i := batches - 1; signed && i >= 0; i -= every {
				w.sign(lost[i])
			}
		})

		w.compare(t).wantKinds(t, "outage")
		return w.hasher.calls.Load()
	}

	ordinary := worldWith(hashedLog, noEvent)
	ordinary.compare(t)
	base := ordinary.hasher.calls.Load()
	if got := hashes(false) - base; got != 0 {
		t.Errorf("got %d hashes for batches that never reached Vault, want none", got)
	}
	if got, want := hashes(true)-base, int64(batches+batches/every*(size-1)); got != want {
		t.Errorf("got %d hashes, want %d: each first input, and the other inputs of the signed batches", got, want)
	}
}

// Batches that are open at the same time must not share the buffer for their inputs.
func TestInterleavedLostBatchesKeepTheirInputs(t *testing.T) {
	worldWith(hashedLog, func(w *world) {
		first := w.recordIntents("r1", w.newToken(ring), w.newToken(ring))
		w.issueTokens("r1", ring, 4)
		second := w.loseBatch(2)
		w.issueTokens("r1", ring, 4)
		w.recordOutcome(first, audit.OutcomeUnknown)
		w.issueTokens("r1", ring, 4)
		w.sign(second)
		w.sign(first)
	}).compare(t).wantKinds(t, "interleaved")
}

// A lost batch that exceeds the memory limit must not turn its request into an accusation,
// and must not excuse requests from other addresses or times.
func TestTooManyLostBatches(t *testing.T) {
	cfg := worldWith(unhashedLog, func(w *world) {
		for range 3 {
			w.loseBatch(1)
		}
		w.sign(w.loseBatch(1))
		w.signUndeclared(ring).sender = attacker
		w.advance(12 * time.Minute)
		w.signUndeclared(ring)
	}).config()
	cfg.MaxUnmatched = 3
	compare(t, cfg, t.TempDir()).wantKinds(t, "limit exceeded", append(undeclared(2), reconcile.NotEvaluated)...)
}

func TestLostBatchInLogWithOnlyHMACs(t *testing.T) {
	for name, c := range map[string]struct {
		replaced int // index of the replaced input, or -1
		salt     string
		want     kinds
	}{
		"unchanged":            {-1, ourSalt, nil},
		"first input replaced": {0, ourSalt, undeclared(2)},
		"last input replaced":  {1, ourSalt, undeclared(2)},
		"another audit device": {-1, otherSalt, kinds{reconcile.NotEvaluated}},
	} {
		w := newWorld(hashedLog)
		w.start("r1")
		w.issueTokens("r1", hmacRing, 1)
		if c.want == nil { // an older batch that never reached Vault must not hide the match
			w.recordOutcome(w.recordIntents("r1", w.newToken(hmacRing), w.newToken(hmacRing)), audit.OutcomeUnknown)
		}
		b := w.recordIntents("r1", w.newToken(hmacRing), w.newToken(hmacRing))
		w.recordOutcome(b, audit.OutcomeUnknown)
		if e := w.sign(b); c.replaced >= 0 {
			e.items[c.replaced].input = w.newInput()
		}
		w.issueTokens("r1", hmacRing, 1)
		w.extendLog()
		cfg := w.config()
		cfg.Log.Stdin = bytes.NewReader(w.logPart(c.salt, 0, len(w.entries)))
		compare(t, cfg, t.TempDir()).wantKinds(t, name, c.want...)
	}
}

// Vault Agent repeats a request whose response was lost, with the same head, Vault token and
// inputs. An attacker can do that too, so one attempt explains only one request.
func TestRequestRepeatedByProxyIsUndeclared(t *testing.T) {
	for name, outcome := range map[string]audit.Outcome{
		"the replica waits":    audit.OutcomeIssued,
		"the replica gives up": audit.OutcomeUnknown,
	} {
		t.Run(name, func(t *testing.T) {
			forEachForm(t, func(t *testing.T, form logForm) {
				worldWith(form, func(w *world) {
					b := w.recordIntents("r1", w.newToken(ring))
					w.sign(b)
					w.advance(time.Second)
					w.sign(b)
					w.recordOutcome(b, outcome)
				}).compare(t).wantKinds(t, name, reconcile.UndeclaredSignature)
			})
		})
	}
}
