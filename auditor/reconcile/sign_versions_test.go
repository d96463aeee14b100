package reconcile_test

import (
	"fmt"
	"slices"
	"testing"

	"signet/audit"
	"signet/auditor/reconcile"
	"signet/testutil/expect"
)

func TestAcceptedWrongVersionCoversNoOther(t *testing.T) {
	var ids []string
	w := worldWith(hashedLog, func(w *world) {
		for range 3 {
			b := w.recordIntents("r1", w.newToken(hmacRing))
			w.sign(b).version = 3
			w.recordOutcome(b, audit.OutcomeIssued)
			ids = append(ids, b.requestID)
		}
	})
	for i, id := range ids {
		t.Run(fmt.Sprint("request ", i), func(t *testing.T) {
			cfg := w.config()
			cfg.Accepted = reconcile.Acceptances{{ID: id}: {}}

			got := compare(t, cfg, t.TempDir())

			got.wantKinds(t, "open", reconcile.WrongVersion)
			for _, f := range got.findings {
				expect.Equal(t, "open requests", f.Requests, slices.Delete(slices.Clone(ids), i, i+1))
			}
			expect.Equal(t, "accepted findings", len(got.accepted), 1)
		})
	}
}
