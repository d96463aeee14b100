package reconcile_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/reconcile"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/testutil/expect"
	"signet/testutil/realtest"
	"signet/vaultkeys/mackeys"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// A night is a world with heads and a hashed log, which an auditor reads without a Vault token.
type night struct {
	*world

	since, until time.Time
	withToken    bool
}

func newNight() *night {
	n := &night{world: newWorld(hashedLog)}
	n.start("r1")
	n.tick()
	n.advance(time.Second)
	n.since = n.now
	return n
}

// tick lets r1 sign a canary after more than the default margin.
func (n *night) tick() {
	n.advance(11 * time.Second)
	n.issueCanary("r1", ring)
}

// mark returns the index of r1's next record.
func (n *night) mark() int { return len(n.chain("r1").Lines) }

func (n *night) drop(from, to int) {
	n.chain("r1").Lines = slices.Delete(n.chain("r1").Lines, from, to)
}

// losePower discards the records that play writes. Then r1 continues the chain in its file.
func (n *night) losePower(play func()) {
	synced := *n.chain("r1")
	play()
	*n.chain("r1") = synced
	n.advance(40 * time.Second)
	n.start("r1")
}

// endWithRevocation ends the period with a record that no head of the period covers.
func (n *night) endWithRevocation() (index int) {
	n.tick()
	n.write("r1", audit.Record{Event: audit.EventRevoked, SID: "s"})
	n.until = n.now
	return n.mark() - 1
}

func (n *night) lateChunk() {
	n.endWithRevocation()
	n.tick()
	at := n.mark()
	n.tick()
	n.tick()
	n.drop(at, at+2)
}

func TestHeads(t *testing.T) {
	brokenAnchor, brokenChain := kinds{reconcile.BrokenAnchor}, kinds{reconcile.BrokenChain}

	for name, c := range map[string]struct {
		play func(n *night)
		want kinds
	}{
		"a record is rewritten": {want: brokenAnchor, play: func(n *night) {
			n.issueTokens("r1", ring, 1)
			n.rewrite(n.mark()-2, editRecord)
		}},
		"a failed attempt is rewritten": {want: brokenAnchor, play: func(n *night) {
			n.withToken = true
			n.sign(n.loseBatch(1)).time = n.now.Add(-2 * time.Millisecond)
			n.write("r1", audit.Record{Event: audit.EventStop})
			n.rewrite(n.mark()-3, editRecord)
		}},
		"a shipper re-encodes the records": {play: func(n *night) {
			n.tick()
			for i, line := range n.chain("r1").Lines {
				n.chain("r1").Lines[i] = `{"host": "a", ` + line[1:]
			}
		}},
		"a copied head explains nothing": {want: kinds{reconcile.UndeclaredSignature, reconcile.UndeclaredSignature}, play: func(n *night) {
			n.tick()
			head := n.lastEntry().head
			n.signUndeclaredBatch(ring, 2).head = head
			n.tick()
		}},
		"an erasure before the period": {play: func(n *night) {
			n.tick()
			n.chain("r1").Lines[1] = editRecord(n.chain("r1").Lines[1])
		}},
		"the period's last record is rewritten": {want: brokenAnchor, play: func(n *night) {
			at := n.endWithRevocation()
			n.tick()
			n.rewrite(at, editRecord)
		}},
		"the period's last record and the next batch are removed": {want: brokenAnchor, play: func(n *night) {
			at := n.endWithRevocation()
			n.tick()
			n.advance(time.Minute)
			n.write("r1", audit.Record{Event: audit.EventStop})
			n.drop(at, at+3)
			rechain(n.chain("r1").Lines, true)
		}},
		"the period's last record is missing": {want: brokenChain, play: func(n *night) {
			at := n.endWithRevocation()
			n.tick()
			n.drop(at, at+1)
		}},
		"the period's last record is missing, and the clock skew changes": {want: brokenChain, play: func(n *night) {
			at := n.endWithRevocation()
			n.tick()
			for range 10 {
				n.tick()
				n.lastEntry().time = n.now.Add(15 * time.Second)
			}
			n.drop(at, at+1)
		}},
		"a record after the next head is rewritten": {play: func(n *night) {
			n.endWithRevocation()
			n.tick()
			n.tick()
			n.rewrite(n.mark()-2, editRecord)
		}},
		"a chunk after the next head is late": {play: (*night).lateChunk},
		"a chunk after the next anchor is late": {want: notEvaluated, play: func(n *night) {
			n.logsHeads, n.withToken = false, true
			n.lateChunk()
		}},
		"a chunk after an unchecked anchor is late": {want: kinds{reconcile.BrokenChain, reconcile.NotEvaluated}, play: func(n *night) {
			n.logsHeads = false
			n.lateChunk()
		}},
		"the record of the next head is torn": {play: func(n *night) {
			n.endWithRevocation()
			n.write("r1", audit.Record{Event: audit.EventRejected})
			at := n.mark()
			n.tick()
			n.advance(time.Minute)
			n.write("r1", audit.Record{Event: audit.EventStop})
			n.chain("r1").Lines[at] = n.chain("r1").Lines[at][:20]
		}},
		"a crash loses the record of the next head": {play: func(n *night) {
			at := n.endWithRevocation()
			n.tick()
			n.drop(at+1, n.mark())
			n.startWithoutFile("r1")
			n.advance(time.Minute)
			n.write("r1", audit.Record{Event: audit.EventStop})
		}},
		"a crash loses the record of the next head, by a slow clock": {play: func(n *night) {
			at := n.endWithRevocation()
			n.tick()
			n.lastEntry().time = n.now.Add(2 * time.Second)
			n.drop(at+1, n.mark())
			n.startWithoutFile("r1")
			n.advance(time.Minute)
			n.write("r1", audit.Record{Event: audit.EventStop})
		}},
		"a power failure loses the record of the next head": {play: func(n *night) {
			n.endWithRevocation()
			n.losePower(n.tick)
		}},
		"a long chunk with the next head is late": {play: func(n *night) {
			at := n.endWithRevocation()
			n.tick()
			n.drop(at+1, n.mark())
			n.advance(time.Hour)
			n.write("r1", audit.Record{Event: audit.EventStop})
		}},
		"a long chunk with the next head never arrives": {want: kinds{reconcile.NotEvaluated}, play: func(n *night) {
			at := n.endWithRevocation()
			n.tick()
			n.drop(at+1, n.mark())
			n.advance(time.Hour)
			n.tick()
			n.advance(2 * time.Hour)
			n.tick()
		}},
		"a twin that starts later does not excuse a removed batch": {want: brokenAnchor, play: func(n *night) {
			at := n.endWithRevocation()
			n.tick()
			n.advance(time.Minute)
			n.write("r1", audit.Record{Event: audit.EventStop})
			n.start("r2")
			n.issueTokens("r2", ring, 1)
			n.drop(at, at+3)
			rechain(n.chain("r1").Lines, true)
		}},
		"the records of a twin begin later": {play: func(n *night) {
			n.start("r2")
			n.endWithRevocation()
			n.issueTokens("r2", ring, 1)
			n.advance(time.Minute)
			n.write("r1", audit.Record{Event: audit.EventStop})
			n.write("r2", audit.Record{Event: audit.EventStop})
			n.chain("r2").Lines = n.chain("r2").Lines[3:]
		}},
		"a twin logs in again after its records end": {play: func(n *night) {
			n.logins = map[string]vaultlogtest.Identity{"r2": {Accessor: "earlier"}}
			n.start("r2")
			n.issueTokens("r2", ring, 1)
			n.endWithRevocation()
			n.logins = nil
			n.issueTokens("r2", ring, 1)
			n.chain("r2").Lines = n.chain("r2").Lines[:3]
			n.advance(time.Minute)
			n.write("r1", audit.Record{Event: audit.EventStop})
		}},
		"a twin starts after the period, and has no records yet": {play: func(n *night) {
			n.endWithRevocation()
			n.issueTokens("r2", ring, 1)
			delete(n.chains, "r2")
			n.tick()
		}},
		"a replica that starts after the period is rewritten": {play: func(n *night) {
			n.endWithRevocation()
			n.start("r2")
			n.issueTokens("r2", ring, 1)
			lines := n.chain("r2").Lines
			lines[1] = editRecord(lines[1])
			rechain(lines, false)
		}},
		"the records end long before a second attempt": {want: notEvaluated, play: func(n *night) {
			n.withToken = true
			n.tick()
			token := n.newToken(ring)
			n.recordOutcome(n.recordIntents("r1", token), audit.OutcomeUnknown)
			at := n.mark()
			n.advance(time.Minute)
			n.sign(n.recordIntents("r1", token))
			n.drop(at, n.mark())
		}},
		"a crash loses the record of a second attempt": {want: notEvaluated, play: func(n *night) {
			n.withToken = true
			token := n.newToken(ring)
			n.recordOutcome(n.recordIntents("r1", token), audit.OutcomeUnknown)
			at := n.mark()
			n.sign(n.recordIntents("r1", token))
			n.drop(at, n.mark())
			n.startWithoutFile("r1")
			n.tick()
			n.write("r1", audit.Record{Event: audit.EventStop})
		}},
		"a power failure loses the record of a second attempt": {want: notEvaluated, play: func(n *night) {
			n.withToken = true
			token := n.newToken(ring)
			n.recordOutcome(n.recordIntents("r1", token), audit.OutcomeUnknown)
			n.losePower(func() { n.issueAll("r1", token) })
		}},
		"the records of an attempt before the period are missing": {want: notEvaluated, play: func(n *night) {
			n.withToken = true
			token, at := n.newToken(ring), n.mark()
			first := n.recordIntents("r1", token)
			n.recordOutcome(first, audit.OutcomeUnknown)
			n.recordOutcome(n.recordIntents("r1", token), audit.OutcomeUnknown)
			n.advance(time.Second)
			n.since = n.now
			n.sign(first)
			n.tick()
			n.drop(at, at+2)
		}},
		"a proxy repeats a second attempt": {want: notEvaluated, play: func(n *night) {
			n.withToken = true
			token := n.newToken(ring)
			n.recordOutcome(n.recordIntents("r1", token), audit.OutcomeUnknown)
			second := n.recordIntents("r1", token)
			n.sign(second)
			n.sign(second)
			n.recordOutcome(second, audit.OutcomeIssued)
			n.tick()
		}},
		"the record of a second attempt is torn": {want: kinds{reconcile.DamagedLog, reconcile.NotEvaluated}, play: func(n *night) {
			n.withToken = true
			token := n.newToken(ring)
			n.recordOutcome(n.recordIntents("r1", token), audit.OutcomeUnknown)
			at := n.mark()
			n.sign(n.recordIntents("r1", token))
			n.tick()
			n.chain("r1").Lines[at] = n.chain("r1").Lines[at][:20]
		}},
		"the records of a twin end before its first request": {play: func(n *night) {
			n.start("r2")
			n.endWithRevocation()
			n.issueTokens("r2", ring, 1)
			n.chain("r2").Lines = n.chain("r2").Lines[:1]
			n.advance(time.Minute)
			n.write("r1", audit.Record{Event: audit.EventStop})
		}},
		"the records of a twin end earlier": {play: func(n *night) {
			n.start("r2")
			n.issueTokens("r2", ring, 1)
			n.endWithRevocation()
			n.issueTokens("r2", ring, 1)
			n.chain("r2").Lines = n.chain("r2").Lines[:3]
			n.advance(time.Minute)
			n.write("r1", audit.Record{Event: audit.EventStop})
		}},
		"the records end before the next head, by a fast clock": {play: func(n *night) {
			at := n.endWithRevocation()
			n.advance(3 * time.Second)
			n.write("r1", audit.Record{Event: audit.EventRevoked, SID: "t"})
			n.issueTokens("r1", ring, 1)
			n.lastEntry().time = n.now.Add(-2 * time.Second)
			n.drop(at+2, n.mark())
		}},
		"the records end between two attempts, by a fast clock": {want: notEvaluated, play: func(n *night) {
			n.withToken = true
			n.tick()
			token := n.newToken(ring)
			n.recordOutcome(n.recordIntents("r1", token), audit.OutcomeUnknown)
			at := n.mark()
			n.sign(n.recordIntents("r1", token)).time = n.now.Add(-100 * time.Millisecond)
			n.drop(at, n.mark())
		}},
		"the records begin between two failed attempts": {play: func(n *night) {
			n.withToken = true
			token := n.newToken(ring)
			b := n.recordIntents("r1", token)
			n.sign(b)
			n.recordOutcome(b, audit.OutcomeUnknown)
			at := n.mark()
			n.issueAfterLostResponse(token)
			n.tick()
			n.drop(0, at)
		}},
		"the records begin inside a slow batch": {play: func(n *night) {
			b := n.recordIntents("r1", n.newToken(ring))
			at := n.mark()
			n.sign(b)
			n.advance(15 * time.Second)
			n.recordOutcome(b, audit.OutcomeIssued)
			n.tick()
			n.drop(0, at)
		}},
		"the records begin with an outcome that nothing vouches for": {want: slices.Repeat(notEvaluated, 2), play: func(n *night) {
			n.tick()
			at := n.mark() - 1
			n.logsHeads = false
			n.tick()
			n.drop(0, at)
		}},
		"a backdated record at the end of the chain cannot override an outcome": {play: func(n *night) {
			b := n.issueTokens("r1", ring, 1)
			n.tick()
			n.chain("r1").Add(b.items[0].Time.Add(time.Microsecond), audit.Record{Event: audit.EventBatch, Batch: b.items[0].Batch, RequestID: b.requestID, Outcome: audit.OutcomeDiscarded})
		}},
		"a record beside the chain overrides an outcome": {want: kinds{reconcile.DamagedLog}, play: func(n *night) {
			b := n.issueTokens("r1", ring, 1)
			n.tick()
			beside := n.chain("beside")
			beside.Replica = "r1"
			for range 2 {
				beside.Add(n.since.Add(-time.Millisecond), audit.Record{Event: audit.EventRejected})
			}
			beside.Add(b.items[0].Time.Add(time.Microsecond), audit.Record{Event: audit.EventBatch, Batch: b.items[0].Batch, RequestID: b.requestID, Outcome: audit.OutcomeDiscarded})
			beside.Lines = beside.Lines[1:]
		}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNight()
			c.play(n)
			cfg := n.config()
			cfg.Since, cfg.Until = n.since, n.until
			if !n.withToken {
				cfg.Hasher = nil
			}
			compare(t, cfg, t.TempDir()).wantKinds(t, name, c.want...)
		})
	}
}

// A limitedVault fails every request with err, except that a token's lookup returns lookupErr.
type limitedVault struct {
	transit.ReadWriter

	err, lookupErr error
}

func (v limitedVault) All(context.Context, []string) ([]string, error) { return nil, v.err }

func (v limitedVault) Read(_ context.Context, path string, _ any) (vaultapi.Meta, error) {
	if path == "auth/token/lookup-self" {
		return vaultapi.Meta{}, v.lookupErr
	}
	return vaultapi.Meta{}, v.err
}

func TestQuietNightNeedsNoHashes(t *testing.T) {
	denied := vaultapi.ErrPermissionDenied

	for name, c := range map[string]struct {
		vault *limitedVault
		want  kinds
	}{
		"no token":           {},
		"may not hash":       {vault: &limitedVault{err: denied}},
		"in a namespace":     {vault: &limitedVault{err: vaultapi.ErrRootOnly}},
		"expired":            {vault: &limitedVault{err: vaultapi.ErrLoginRejected}, want: notEvaluated},
		"expired on OpenBao": {vault: &limitedVault{err: denied, lookupErr: denied}, want: notEvaluated},
		"unreachable":        {vault: &limitedVault{err: vaultapi.ErrUnavailable}, want: notEvaluated},
		"unknown device":     {vault: &limitedVault{err: vaultapi.ErrBadRequest}, want: notEvaluated},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNight()
			n.issueTokens("r1", hmacRing, 2)
			n.recordDerived(macKey, n.derive(macKey, mackeys.Label))
			n.tick()
			cfg := n.config()
			cfg.Hasher = nil
			if c.vault != nil {
				cfg.Hasher, cfg.Vault = c.vault, c.vault
			}

			got := compare(t, cfg, t.TempDir())
			got.wantKinds(t, name, c.want...)
			for _, skipped := range []string{"log_raw", "2 HS256 signatures", "1 key derivation"} {
				got.wantNote(t, name, skipped)
			}
			if s := &got.summary; s.AnchorsUnchecked != 0 || s.WithoutHead != 0 {
				t.Errorf("got %d unchecked anchors and %d batches without a head, want none", s.AnchorsUnchecked, s.WithoutHead)
			}
		})
	}
}

// A flakyLookup is a limitedVault whose first lookup fails.
type flakyLookup struct {
	limitedVault

	failed bool
}

func (v *flakyLookup) Read(ctx context.Context, path string, out any) (vaultapi.Meta, error) {
	if path == "auth/token/lookup-self" && !v.failed {
		v.failed = true
		return vaultapi.Meta{}, vaultapi.ErrUnavailable
	}
	return v.limitedVault.Read(ctx, path, out)
}

func TestQuietNightSurvivesOneFailedLookup(t *testing.T) {
	n := newNight()
	n.issueTokens("r1", hmacRing, 2)
	n.tick()
	vault := &flakyLookup{limitedVault: limitedVault{err: vaultapi.ErrPermissionDenied}}
	cfg := n.config()
	cfg.Hasher, cfg.Vault = vault, vault
	compare(t, cfg, t.TempDir()).wantKinds(t, "one 502")
}

// Heads do not count for the anchors of requests without one, as before an upgrade.
func TestBatchesWithoutHeads(t *testing.T) {
	w := worldWith(hashedLog, func(w *world) { w.dropHeads() })
	cfg := w.config()
	cfg.Hasher = nil
	got := compare(t, cfg, t.TempDir())
	got.wantKinds(t, "upgrade", reconcile.NotEvaluated)
	got.wantNote(t, "upgrade", "3 canaries (test signatures) carry record hashes that only Vault can verify")
	s := &got.summary
	expect.Equal(t, "AnchorsChecked", s.AnchorsChecked, 0)
	expect.Equal(t, "AnchorsUnchecked", s.AnchorsUnchecked, 3)
	expect.Equal(t, "WithoutHead", s.WithoutHead, 9)
}

// Heads beyond the limit are not silently skipped.
func TestTooManyDueHeads(t *testing.T) {
	n := newNight()
	n.sign(n.loseBatch(1))
	n.tick()
	cfg := n.config()
	cfg.MaxUnmatched = 1
	compare(t, cfg, t.TempDir()).wantKinds(t, "overflow", reconcile.NotEvaluated)
}

// In a long outage, the batch of the first head after the period may be beyond the limit.
func TestNextHeadOfDroppedBatch(t *testing.T) {
	n := newNight()
	for range 3 {
		n.loseBatch(1)
	}
	n.endWithRevocation()
	n.sign(n.loseBatch(1))
	n.advance(time.Minute)
	n.loseBatch(1)
	cfg := n.config()
	cfg.Until, cfg.MaxUnmatched = n.until, 3
	compare(t, cfg, t.TempDir()).wantKinds(t, "outage")
}

func TestOutcomeWithoutIntents(t *testing.T) {
	worldWith(hashedLog, func(w *world) {
		id := w.signUndeclared(ring).requestID
		w.write("r1", audit.Record{Event: audit.EventBatch, Batch: w.chain("r1").Seq + 1, Items: 1, RequestID: id, Outcome: audit.OutcomeIssued})
	}).compare(t).wantKinds(t, "an intact chain, and no heads", reconcile.UndeclaredSignature)
}

// padding fills the part of a file that is inspected when it is opened.
var padding = []string{strings.Repeat(strings.Repeat("x", 1024)+"\n", 1024)}

// These edits hide a revocation, although every head still matches a record.
func TestEditThatKeepsEveryHead(t *testing.T) {
	backdate := func(line string) string { return strings.Replace(line, "T12:", "T11:", 1) }

	for name, edit := range map[string]func(lines []string, at int) []string{
		"a backdated record continues the chain": func(lines []string, at int) []string {
			last := len(lines) - 1
			return slices.Concat([]string{backdate(lines[last])}, lines[:at], lines[at+1:last])
		},
		"the part after the gap comes first": func(lines []string, at int) []string {
			return slices.Concat(padding, lines[at+1:], lines[:at])
		},
		"the damage is dated before the period": func(lines []string, at int) []string {
			lines[at-1], lines[at] = backdate(lines[at-1]), lines[at][:20]
			return slices.Concat(padding, lines)
		},
	} {
		t.Run(name, func(t *testing.T) {
			var at int
			w := worldWith(hashedLog, func(w *world) {
				w.issueTokens("r1", ring, 1)
				at = len(w.chain("r1").Lines)
				w.write("r1", audit.Record{Event: audit.EventRevoked, SID: "s"})
			})

			cfg := w.config()
			cfg.Since = w.entries[0].time
			cfg.Records.Stdin = strings.NewReader(strings.Join(edit(w.chain("r1").Lines, at), "\n") + "\n" + w.chain("r2").Text())
			want := reconcile.DamagedLog
			if name == "the part after the gap comes first" {
				want = reconcile.BrokenChain // as for the same lines in order
			}
			compare(t, cfg, t.TempDir()).wantKinds(t, name, want)
		})
	}
}

// A shipper can deliver older records last. The result is that of the same lines in order.
func TestChunksOutOfOrder(t *testing.T) {
	n := newNight()
	at := n.mark()
	n.write("r1", audit.Record{Event: audit.EventRejected})
	n.tick()
	lines := n.chain("r1").Lines
	for name, c := range map[string]struct {
		older []string
		want  kinds
	}{
		"complete":                {older: lines[1 : at+1]},
		"a record is yet to come": {older: lines[1:at], want: kinds{reconcile.BrokenChain}},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := n.config()
			cfg.Since = n.since
			cfg.Records.Stdin = strings.NewReader(strings.Join(slices.Concat(padding, lines[at+1:], c.older), "\n") + "\n")
			compare(t, cfg, t.TempDir()).wantKinds(t, name, c.want...)
		})
	}
}

// Breaks beyond the reader's limit count only in the periods that they span.
func TestLongManyBreaksAreDated(t *testing.T) {
	realtest.Long(t)
	n := newNight()
	for range 100_010 {
		n.write("r1", audit.Record{Event: audit.EventRejected})
	}
	for i, line := range n.chain("r1").Lines[3:] {
		n.chain("r1").Lines[3+i] = editRecord(line)
	}
	during := n.now.Add(-2 * time.Millisecond)
	n.advance(time.Hour)
	n.tick()
	after := n.now
	n.tick()
	for since, want := range map[time.Time]kinds{during: {reconcile.BrokenChain}, after: nil} {
		cfg := n.config()
		cfg.Since, cfg.Until = since, since.Add(5*time.Second)
		compare(t, cfg, t.TempDir()).wantKinds(t, since.String(), want...)
	}
}

func TestHeadsAreCounted(t *testing.T) {
	type counts struct{ batches, verified, without int }

	for name, c := range map[string]struct {
		play func(n *night) // follows one verified batch
		want counts
	}{
		"a batch counts once": {want: counts{2, 2, 0}, play: func(n *night) { n.issueTokens("r1", ring, 5) }},
		"a failed attempt":    {want: counts{3, 3, 0}, play: func(n *night) { n.issueAfterLostResponse(n.newToken(ring)) }},
		"a derivation":        {want: counts{1, 1, 0}, play: func(n *night) { n.recordDerived(macKey, n.derive(macKey, mackeys.Label)) }},
		"no head": {want: counts{2, 1, 1}, play: func(n *night) {
			n.logsHeads = false
			n.tick()
		}},
		"a rewritten record": {want: counts{2, 1, 0}, play: func(n *night) {
			n.tick()
			n.rewrite(n.mark()-2, editRecord)
		}},
		"after the period": {want: counts{1, 1, 0}, play: func(n *night) {
			n.until = n.now
			n.tick()
		}},
		"an outcome before its intent record": {want: counts{2, 2, 0}, play: func(n *night) {
			n.issueTokens("r1", ring, 1)
			slices.Reverse(n.chain("r1").Lines[n.mark()-2:])
		}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNight()
			n.tick()
			c.play(n)
			cfg := n.config()
			cfg.Since, cfg.Until = n.since, n.until
			cfg.Records.Stdin = strings.NewReader(padding[0] + n.chain("r1").Text())

			s := compare(t, cfg, t.TempDir()).summary
			if got := (counts{s.Batches, s.VerifiedByHead, s.WithoutHead}); got != c.want {
				t.Errorf("got %+v, want %+v", got, c.want)
			}
		})
	}
}

// The manual names these exceptions to the guarantee, because no period can reveal them.
func TestHeadsDoNotCoverEdgesOfChain(t *testing.T) {
	for name, edit := range map[string]func(n *night){
		"the end is rewritten": func(n *night) { n.chain("r2").Lines[4] = editRecord(n.chain("r2").Lines[4]) },
		"the end is cut off":   func(n *night) { n.chain("r2").Lines = n.chain("r2").Lines[:3] },
		"the start is cut off": func(n *night) { n.chain("r2").Lines = n.chain("r2").Lines[2:] },
	} {
		t.Run(name, func(t *testing.T) {
			n := newNight()
			n.start("r2")
			n.write("r2", audit.Record{Event: audit.EventRevoked, SID: "s"})
			n.issueTokens("r2", ring, 1)
			n.write("r2", audit.Record{Event: audit.EventRevoked, SID: "t"})
			edit(n)
			n.signFor("r1", time.Minute)
			n.startWithoutFile("r2")
			n.issueTokens("r2", ring, 1)
			if got := n.compare(t); got.summary.Verdict != reconcile.Clean {
				t.Errorf("got %+v, so the manual can promise more", got.findings)
			}
		})
	}
}
