package reconcile_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/reconcile"
	"signet/testutil/expect"
)

// withoutAnchors drops the finding about unchecked anchors.
func (c *comparison) withoutAnchors() *comparison {
	c.findings = slices.DeleteFunc(c.findings, func(f reconcile.Finding) bool { return strings.HasPrefix(f.RequestID, "anchors:") })
	return c
}

func TestUncheckedAnchors(t *testing.T) {
	const anchors = 6

	for name, c := range map[string]struct {
		form    logForm
		change  func(*world, *reconcile.Config)
		checked int
		want    kinds
	}{
		"Vault works":        {form: hashedLog, change: func(*world, *reconcile.Config) {}, checked: anchors},
		"no token":           {form: hashedLog, change: func(_ *world, cfg *reconcile.Config) { cfg.Hasher = nil }},
		"Vault fails":        {form: hashedLog, change: func(_ *world, cfg *reconcile.Config) { cfg.Hasher = brokenHasher{} }, want: notEvaluated},
		"Vault fails midway": {form: hashedLog, change: func(_ *world, cfg *reconcile.Config) { cfg.Hasher = &exhaustedHasher{limit: 3} }, want: notEvaluated},
		"another salt": {form: hashedLog, change: func(w *world, cfg *reconcile.Config) {
			cfg.Log.Stdin = bytes.NewReader(w.logPart(otherSalt, 0, len(w.entries)))
		}},
		"unhashed": {form: unhashedLog, change: func(_ *world, cfg *reconcile.Config) { cfg.Hasher = brokenHasher{} }, checked: anchors},
	} {
		t.Run(name, func(t *testing.T) {
			w := worldWith(c.form, noEvent).dropHeads()
			cfg := w.config()
			c.change(w, &cfg)

			got := compare(t, cfg, t.TempDir()).ignoringHeads()
			got.wantKinds(t, name, c.want...)
			s := &got.summary
			expect.Equal(t, "AnchorsChecked", s.AnchorsChecked, c.checked)
			expect.Equal(t, "AnchorsUnchecked", s.AnchorsUnchecked, anchors-c.checked)
			expect.Equal(t, "Hashed", s.Hashed, bool(c.form))
		})
	}
}

// If Vault is gone, one ID accepts the finding for one period, and for no later one.
func TestAcceptUncheckedAnchors(t *testing.T) {
	w := worldWith(hashedLog, noEvent)
	run := func(since time.Time, id string) *comparison {
		cfg := w.config()
		cfg.Hasher, cfg.Since, cfg.Accepted = brokenHasher{}, since, reconcile.Acceptances{{ID: id}: {}}
		return compare(t, cfg, t.TempDir())
	}
	id := run(time.Time{}, "other").findings[0].RequestID
	run(time.Time{}, id).wantKinds(t, "the same period")
	run(w.entries[w.eventStart].time, id).wantKinds(t, "a later period", reconcile.NotEvaluated)
}

func TestEditAtEdgeOfPeriod(t *testing.T) {
	forEachForm(t, func(t *testing.T, form logForm) {
		var last int
		var end time.Time
		issue := func(w *world) {
			w.issueTokens("r1", ring, 1)
			last, end = len(w.chain("r1").Lines)-1, w.now
		}
		compareIn := func(w *world, since, until time.Time) *comparison {
			cfg := w.config()
			cfg.Since, cfg.Until = since, until
			return compare(t, cfg, t.TempDir())
		}
		w := worldWith(form, issue)
		w.rewrite(last, editRecord)
		compareIn(w, time.Time{}, end).wantKinds(t, "the period's last record, new chain", reconcile.BrokenAnchor)
		compareIn(w, time.Time{}, end.Add(-25*time.Second)).wantKinds(t, "after the period's last anchor")

		w = worldWith(form, issue)
		w.chain("r1").Lines[last] = editRecord(w.chain("r1").Lines[last])
		compareIn(w, time.Time{}, end).wantKinds(t, "the period's last record", reconcile.BrokenChain)
		compareIn(w, end.Add(25*time.Second), time.Time{}).wantKinds(t, "an erasure before the period")
	})
}

// Forged intent records must not push a canary beyond the references that Vault logged.
func TestAnchorWithoutReference(t *testing.T) {
	worldWith(hashedLog, func(w *world) {
		b := w.recordIntents("r1", w.newToken(ring), w.newCanary(ring))
		e := w.sign(b)
		e.items = e.items[1:]
		w.recordOutcome(b, audit.OutcomeDiscarded, audit.OutcomeIssued)
	}).dropHeads().compare(t).ignoringHeads().wantKinds(t, "shifted", reconcile.BrokenAnchor)
}
