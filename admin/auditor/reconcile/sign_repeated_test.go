package reconcile_test

import (
	"testing"
	"time"

	"signet/admin/auditor/reconcile"
	"signet/audit"
)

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
					w.logsHeads = true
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
