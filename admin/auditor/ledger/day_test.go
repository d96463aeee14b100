package ledger_test

import (
	"testing"
	"time"

	"signet/admin/auditor/ledger"
	"signet/admin/auditor/reconcile"
)

// history reconciles one day several times.
type history struct {
	day      ledger.Day
	accepted map[string]reconcile.Acceptance
}

func (h *history) accept(id string) {
	h.accepted[id] = reconcile.Acceptance{By: "Ann", Reason: "ticket 7"}
}

// run records a result with an undeclared signature for each ID.
func (h *history) run(verdict reconcile.Verdict, ids ...string) {
	result := &reconcile.Result{Summary: reconcile.Summary{Verdict: verdict}}
	for _, id := range ids {
		result.Findings = append(result.Findings, reconcile.Finding{Kind: reconcile.UndeclaredSignature, RequestID: id})
	}
	h.day.Update(result, h.accepted)
}

func TestUpdate(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		want ledger.State
		play func(h *history)
	}{
		"late lines complete the day": {ledger.Clean, func(h *history) {
			h.run(reconcile.Inconclusive)
			h.run(reconcile.Clean)
		}},
		"misuse disappears": {ledger.Open, func(h *history) {
			h.run(reconcile.Found, "a")
			h.run(reconcile.Inconclusive)
			h.run(reconcile.Clean)
		}},
		"one of two findings is accepted": {ledger.Open, func(h *history) {
			h.run(reconcile.Found, "a", "b")
			h.accept("a")
			h.run(reconcile.Clean)
		}},
		"all findings are accepted": {ledger.Accepted, func(h *history) {
			h.run(reconcile.Found, "a")
			h.accept("a")
			h.run(reconcile.Clean)
		}},
		"the day is accepted": {ledger.Accepted, func(h *history) {
			h.run(reconcile.Found, "a")
			h.accept(h.day.ID)
			h.run(reconcile.Found, "a")
		}},
		"new misuse follows the acceptance": {ledger.Open, func(h *history) {
			h.run(reconcile.Found, "a")
			h.accept(h.day.ID)
			h.run(reconcile.Found, "a", "b")
			h.run(reconcile.Found, "a")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			h := &history{
				day:      ledger.Day{From: time.Date(2026, 11, 15, 0, 0, 0, 0, time.UTC), State: ledger.Open},
				accepted: map[string]reconcile.Acceptance{},
			}
			c.play(h)
			if h.day.State != c.want {
				t.Errorf("got %s, want %s", h.day.State, c.want)
			}
		})
	}
}
