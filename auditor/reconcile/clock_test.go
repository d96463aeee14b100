package reconcile_test

import (
	"slices"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/reconcile"
	"signet/auditor/vaultlog/vaultlogtest"
)

// A skewed or stepped replica clock must not cause false findings or hide real ones.
func TestClockSkew(t *testing.T) {
	for name, c := range map[string]struct{ before, after time.Duration }{ // how far ahead the replica's clock is in each half of the test
		"in sync":             {},
		"ahead":               {before: 30 * time.Second, after: 30 * time.Second},
		"behind":              {before: -30 * time.Second, after: -30 * time.Second},
		"far ahead":           {before: 20 * time.Minute, after: 20 * time.Minute},
		"far behind":          {before: -20 * time.Minute, after: -20 * time.Minute},
		"stepped forward":     {after: 40 * time.Second},
		"stepped back":        {before: 40 * time.Second},
		"stepped far forward": {after: time.Hour},
	} {
		forEachForm(t, func(t *testing.T, form logForm) {
			for _, attack := range []bool{false, true} {
				w := newWorld(form)
				w.start("r1")

				issueTokens := func(ahead time.Duration) {
					for range 30 {
						w.advance(time.Second)
						w.issueWithClock(ahead)
					}
				}

				issueTokens(c.before)
				if attack {
					w.signUndeclared(ring).sender = attacker
				}
				issueTokens(c.after)
				w.extendLog()
				var want kinds
				if attack {
					want = kinds{reconcile.UndeclaredSignature}
				}
				w.compare(t).wantKinds(t, name, want...)
			}
		})
	}
}

func (w *world) issueWithClock(ahead time.Duration) {
	now := w.now
	w.now = now.Add(ahead)
	b := w.recordIntents("r1", w.newToken(ring))
	w.now = now
	w.sign(b)
	w.now = now.Add(ahead + 2*time.Millisecond)
	w.recordOutcome(b, audit.OutcomeIssued)
	w.now = now.Add(3 * time.Millisecond)
}

// The latest records of replica r2 have not arrived. Signatures made with r2's credentials
// up to an hour after its last record are reported as not evaluated. The exception is a
// signature made with a new Vault token no later than logscan.MaxSilence after that record.
// It is reported as undeclared, as are all other signatures.
func TestLateRecords(t *testing.T) {
	identityOf := func(replica string) vaultlogtest.Identity {
		return vaultlogtest.Identity{Accessor: replica, SecretID: replica}
	}

	for name, c := range map[string]struct {
		delay  time.Duration // time between r2's last record and the signatures
		sender vaultlogtest.Identity
		want   kinds
	}{
		"with r2's credentials":       {delay: 30 * time.Second, sender: identityOf("r2"), want: kinds{reconcile.NotEvaluated}},
		"immediately after a restart": {delay: 5 * time.Second, sender: vaultlogtest.Identity{Accessor: "new", SecretID: "r2"}, want: slices.Repeat(kinds{reconcile.UndeclaredSignature}, 3)},
		"after a restart":             {delay: 2 * time.Minute, sender: vaultlogtest.Identity{Accessor: "new", SecretID: "r2"}, want: kinds{reconcile.NotEvaluated}},
		"an hour later":               {delay: 61 * time.Minute, sender: identityOf("r2"), want: slices.Repeat(kinds{reconcile.UndeclaredSignature}, 3)},
		"with other credentials":      {delay: 30 * time.Second, sender: attacker, want: slices.Repeat(kinds{reconcile.UndeclaredSignature}, 3)},
		"with r1's credentials":       {delay: 30 * time.Second, sender: identityOf("r1"), want: slices.Repeat(kinds{reconcile.UndeclaredSignature}, 3)},
	} {
		forEachForm(t, func(t *testing.T, form logForm) {
			w := newWorld(form)
			issue := func(replica string) {
				b := w.recordIntents(replica, w.newToken(ring))
				w.sign(b).sender = identityOf(replica)
				w.recordOutcome(b, audit.OutcomeIssued)
				w.advance(time.Second)
			}

			w.start("r1")
			w.start("r2")
			issue("r1")
			issue("r2")
			w.advance(c.delay)
			w.signUndeclaredBatch(ring, 3).sender = c.sender
			w.advance(time.Minute)
			issue("r1")
			w.compare(t).wantKinds(t, name, c.want...)
		})
	}
}
