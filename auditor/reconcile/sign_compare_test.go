package reconcile_test

import (
	"bytes"
	"testing"

	"signet/audit"
	"signet/auditor/reconcile"
	"signet/auditor/vaultlog/vaultlogtest"
)

func TestAcceptedSignatureCoversNoForgedRecord(t *testing.T) {
	unsigned := kinds{reconcile.UnsignedRecord}

	for name, c := range map[string]struct {
		sender       vaultlogtest.Identity
		rolesUnknown bool // as when Signet is given a Vault token
		tokens       int  // that the record claims
		want         kinds
	}{
		"another identity":          {sender: billingHost, tokens: 1, want: unsigned},
		"Signet's identity":         {tokens: 1, want: unsigned},
		"Signet's roles unknown":    {sender: billingHost, rolesUnknown: true, tokens: 1, want: kinds{reconcile.UnsignedRecord, reconcile.NotEvaluated}},
		"more tokens than requests": {sender: billingHost, tokens: 2, want: append(unsigned, unsigned...)},
	} {
		t.Run(name, func(t *testing.T) {
			forEachForm(t, func(t *testing.T, form logForm) {
				var id string
				cfg := worldWith(form, func(w *world) {
					id = w.signOne(ring, item{input: w.newInput(), version: 1})
					w.lastEntry().sender, w.lastEntry().single = c.sender, true
					b := w.recordIntents("r1", []audit.Record{w.newToken(ring), w.newToken(ring)}[:c.tokens]...)
					b.requestID = id
					w.recordOutcome(b, audit.OutcomeIssued)
				}).config()
				if c.rolesUnknown {
					cfg.OwnRoles = nil
				}

				compare(t, accepting(cfg, id), t.TempDir()).wantKinds(t, name, c.want...)
			})
		})
	}
}

func TestReplicaWithAnotherIdentityCanBeAccepted(t *testing.T) {
	for name, edit := range map[string]func(*entry){
		"with a reference": func(e *entry) { e.head = "" },
		"with a head":      func(e *entry) { e.items[0].reference = "" },
		"without its data": func(e *entry) { e.head, e.items[0].reference, e.items[0].input = "", "", excludedInput },
	} {
		t.Run(name, func(t *testing.T) {
			w := worldWith(unhashedLog, func(w *world) {
				b := w.recordIntents("r1", w.newToken(ring))
				w.sign(b).sender = billingHost
				edit(w.lastEntry())
				w.recordOutcome(b, audit.OutcomeIssued)
			})
			log := bytes.ReplaceAll(w.log(), []byte(`"input":"`+excludedInput+`"`), nil)

			got := compare(t, accepting(w.configWithLogs(t, log), w.entries[w.eventStart].requestID), t.TempDir())

			got.ignoringHeads().wantKinds(t, name)
		})
	}
}

// excludedInput marks an input that the audit device leaves out.
const excludedInput = "excluded"
