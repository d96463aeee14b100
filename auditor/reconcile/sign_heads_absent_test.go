package reconcile_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"signet/auditor/reconcile"
	"signet/testutil/expect"
)

// dropHeads removes every head from Vault's log.
func (w *world) dropHeads() *world {
	for i := range w.entries {
		w.entries[i].head = ""
	}
	return w
}

func isAboutHeads(f reconcile.Finding) bool { return strings.HasPrefix(f.RequestID, "heads:") }

// ignoringHeads drops the findings about batches without a head.
func (c *comparison) ignoringHeads() *comparison {
	c.findings = slices.DeleteFunc(c.findings, isAboutHeads)
	return c
}

func TestBatchWithoutHeadIsInconclusive(t *testing.T) {
	const id = "heads:2026-11-27"
	withoutHeads := func(w *world) {
		w.logsHeads = false
		w.issueTokens("r1", ring, 3)
		w.issueCanary("r1", ring)
		w.logsHeads = true
	}

	forEachForm(t, func(t *testing.T, form logForm) {
		for name, test := range map[string]struct {
			accepted string
			since    time.Duration // from the batches
			forged   bool
			want     kinds
		}{
			"not accepted":          {want: notEvaluated},
			"accepted":              {accepted: id},
			"another day accepted":  {accepted: "heads:2026-11-26", want: notEvaluated},
			"before the period":     {since: time.Second},
			"accepted with forgery": {accepted: id, forged: true, want: kinds{reconcile.UndeclaredSignature}},
		} {
			t.Run(name, func(t *testing.T) {
				w := worldWith(form, func(w *world) {
					withoutHeads(w)
					if test.forged {
						w.signUndeclared(ring)
					}
				})
				cfg := w.config()
				cfg.Since = w.entries[w.eventStart].time.Add(test.since - time.Millisecond)

				got := compare(t, accepting(cfg, test.accepted), t.TempDir())
				got.wantKinds(t, name, test.want...)
				if got.summary.Verdict == reconcile.Inconclusive {
					expect.Equal(t, "ID", got.findings[0].RequestID, id)
					expect.Equal(t, "Count", got.findings[0].Count, 2)
				}
			})
		}
	})
}
