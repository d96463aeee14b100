package reconcile_test

import (
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/reconcile"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/vaultkeys"
	"signet/vaultkeys/mackeys"
)

// These tests pin the exact result of cases for which verdict_test.go only rules out one verdict.

// A release before 0.5.0 records no derivation, but only a replica's start can show that.
func TestDerivationBySecondLogin(t *testing.T) {
	forEachForm(t, func(t *testing.T, form logForm) {
		w := worldWith(form, func(w *world) {
			w.derive(macKey, mackeys.Label)
			w.lastEntry().sender = vaultlogtest.Identity{Accessor: "second login"}
		})
		w.compare(t).wantKinds(t, "an old release")
		for _, c := range w.chains {
			c.Lines = c.Lines[1:]
		}
		w.start("r1") // and it has not derived yet
		w.compare(t).wantKinds(t, "without the start", reconcile.UndeclaredSignature)
	})
}

// A derivation has no salt marker, so in a shared file one copy could be either device's.
func TestDerivationInSharedFile(t *testing.T) {
	for name, c := range map[string]struct {
		label string
		salts []string
		want  kinds
	}{
		"honest":                {vaultkeys.KIDLabel, []string{otherSalt, ourSalt}, nil},
		"honest, only one copy": {vaultkeys.KIDLabel, []string{otherSalt}, notEvaluated},
		"forged":                {"token", []string{ourSalt, otherSalt}, undeclared(1)},
	} {
		t.Run(name, func(t *testing.T) {
			w := saltWorld(hashedLog, func(w *world) { w.derive(hmacRing, c.label) }, hmacRing)
			var log []byte
			for i := range w.entries {
				salts := []string{otherSalt, ourSalt}
				if i == w.eventStart {
					salts = c.salts
				}
				for _, salt := range salts {
					log = append(log, w.logPart(salt, i, i+1)...)
				}
			}

			compare(t, w.configWithLogs(t, log), t.TempDir()).wantKinds(t, name, c.want...)
		})
	}
}

func TestRecordsBeginWithinLostBatch(t *testing.T) {
	w := newWorld(unhashedLog)
	w.start("r1")
	w.sign(w.loseBatch(2))
	w.issueCanary("r1", ring)
	w.chain("r1").Lines = w.chain("r1").Lines[2:]
	w.compare(t).wantKinds(t, "only the second intent record", reconcile.NotEvaluated)
}

func TestRecordsBeginWithinLastBatchOfToken(t *testing.T) {
	w := newWorld(unhashedLog)
	w.start("r1")
	w.issueTokens("r1", ring, 2)
	w.lastEntry().sender = vaultlogtest.Identity{Accessor: "former token"}
	w.issueCanary("r1", ring)
	w.chain("r1").Lines = w.chain("r1").Lines[2:]
	w.compare(t).wantKinds(t, "only the second intent record", reconcile.NotEvaluated)
}

// Without Vault, a request from before the records must not use up a later request's batch.
func TestOlderRequestLeavesLostBatch(t *testing.T) {
	w := newWorld(hashedLog)
	w.start("r1")
	w.issueTokens("r1", ring, 2)
	older := len(w.chain("r1").Lines)
	w.sign(w.loseBatch(2))
	w.issueCanary("r1", ring)
	w.chain("r1").Lines = w.chain("r1").Lines[older:]
	cfg := w.config()
	cfg.Hasher = nil
	compare(t, cfg, t.TempDir()).wantKinds(t, "two requests, one batch", reconcile.NotEvaluated)
}

func TestOlderAttemptLeavesLostRetry(t *testing.T) {
	w := newWorld(unhashedLog)
	w.start("r1")
	token := w.newToken(ring)
	for range 2 {
		b := w.recordIntents("r1", token)
		w.sign(b)
		w.recordOutcome(b, audit.OutcomeUnknown)
	}
	w.issueAll("r1", token)
	w.chain("r1").Lines = w.chain("r1").Lines[3:]
	w.compare(t).wantKinds(t, "the records begin with the second attempt")
}

// Missing older records excuse only the requests that they could explain.
func TestOlderRecordsOfOthersLeaveReplay(t *testing.T) {
	for name, c := range map[string]struct {
		other  string
		sender vaultlogtest.Identity
	}{
		"another replica": {other: "r2"},
		"a command":       {other: "r1" + audit.CommandsSuffix, sender: vaultlogtest.Identity{Accessor: "second login"}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(unhashedLog)
			w.start("r1")
			w.start(c.other)
			w.issueCanary("r1", ring)
			b := w.loseBatch(1)
			w.sign(b)
			w.sign(b).sender = c.sender
			w.issueCanary("r1", ring)
			w.write(c.other, audit.Record{Event: audit.EventStop})
			w.chain(c.other).Lines = w.chain(c.other).Lines[1:]
			w.compare(t).wantKinds(t, "two requests, one batch", reconcile.UndeclaredSignature)
		})
	}
}

func TestLostBatchAtStartExcusesOnlyItsToken(t *testing.T) {
	for accessor, want := range map[string]reconcile.Kind{"": reconcile.NotEvaluated, "second login": reconcile.UndeclaredSignature} {
		t.Run(string(want), func(t *testing.T) {
			w := newWorld(unhashedLog)
			w.start("r1")
			w.loseBatch(2)
			w.issueCanary("r1", ring)
			w.advance(30 * time.Second)
			w.signUndeclared(ring).sender = vaultlogtest.Identity{Accessor: accessor}
			w.issueCanary("r1", ring)
			w.chain("r1").Lines = w.chain("r1").Lines[2:]
			w.compare(t).wantKinds(t, "a signature after 30 seconds", want)
		})
	}
}

// A file's signatures show its salt even if the records do not reach back to that file.
func TestRoleWriteInFileWithoutRecords(t *testing.T) {
	forEachForm(t, func(t *testing.T, form logForm) {
		w := newWorld(form)
		w.start("r1")
		w.issueCanary("r1", ring)
		w.requestWith("update", "auth/approle/role/signet-issuer", map[string]any{"token_policies": "admin"})
		rotated := len(w.entries)
		w.issueCanary("r1", ring)
		w.chain("r1").Lines = w.chain("r1").Lines[3:]
		cfg := w.configWithLogs(t, w.logPart(ourSalt, 0, rotated), w.logPart(ourSalt, rotated, len(w.entries)))
		compare(t, cfg, t.TempDir()).wantKinds(t, "a role write", reconcile.RoleChanged, reconcile.NotEvaluated)
	})
}

// A batch that begins in older records is near the start of the provided ones, whatever the
// time of its outcome record.
func TestLateOutcomeOfOlderBatchExcusesNothing(t *testing.T) {
	for _, outcome := range []audit.Outcome{audit.OutcomeUnknown, audit.OutcomeIssued} {
		t.Run(string(outcome), func(t *testing.T) {
			var requestID string
			w := worldWith(unhashedLog, func(w *world) {
				e := w.signUndeclared(ring)
				e.sender, requestID = vaultlogtest.Identity{Accessor: "second login"}, e.requestID
			})
			w.recordOutcome(&batch{replica: "r1", items: []audit.Record{{Batch: 1}}, requestID: requestID}, outcome)
			w.chain("r1").Lines = w.chain("r1").Lines[1:]
			w.compare(t).wantKinds(t, "an appended record", reconcile.UndeclaredSignature)
		})
	}
}

// Without responses, a hash cannot be told from an input that only looks like one, so it must
// not turn off the comparison of the readable inputs.
func TestPartlyHashedLogWithoutResponsesIsCompared(t *testing.T) {
	for name, first := range map[string]logForm{"hashed first": hashedLog, "unhashed first": unhashedLog} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(first)
			w.start("r1")
			for range 2 {
				w.issueCanary("r1", ring)
				w.lastEntry().responded = false
				w.form = !w.form
			}
			w.advance(time.Minute)
			w.request("read", "sys/mounts").responded = false
			w.compare(t).wantKinds(t, name, reconcile.NotEvaluated)
		})
	}
}

// A replica's own login looks like a second one if its record has not arrived yet.
func TestDerivationAfterRecordsEnd(t *testing.T) {
	forEachForm(t, func(t *testing.T, form logForm) {
		w := worldWith(form, noEvent)
		for _, c := range w.chains {
			c.Lines = c.Lines[1:]
		}
		recordsEnd := w.now
		w.advance(2 * time.Second)
		w.derive(macKey, mackeys.Label)
		w.lastEntry().sender = vaultlogtest.Identity{Accessor: "second login"}
		cfg := w.config()
		compare(t, cfg, t.TempDir()).wantKinds(t, "without --until", reconcile.UndeclaredSignature)
		cfg = w.config()
		cfg.Until = recordsEnd
		compare(t, cfg, t.TempDir()).wantKinds(t, "with --until")
	})
}

// Only recorded requests are trusted to show an earlier salt, or a forger could invent one.
func TestSaltChangeBeforeRecordsBegin(t *testing.T) {
	w := newWorld(hashedLog)
	w.start("r1")
	w.issueCanary("r1", ring)
	w.derive(hmacRing, vaultkeys.KIDLabel)
	w.lastEntry().sender = admin // as in `signet keys list`
	w.issueCanary("r1", ring)
	w.advance(time.Minute)
	changed, since, olderRecords := len(w.entries), w.now, len(w.chain("r1").Lines)
	w.issueCanary("r1", ring)
	w.issueCanary("r1", ring)
	run := func(since time.Time) *comparison {
		cfg := w.configWithLogs(t, w.resaltedLog(changed))
		cfg.Since = since
		return compare(t, cfg, t.TempDir())
	}
	run(time.Time{}).wantKinds(t, "all records", reconcile.NotEvaluated, reconcile.NotEvaluated)
	w.chain("r1").Lines = w.chain("r1").Lines[olderRecords:]
	run(time.Time{}).wantKinds(t, "newer records", reconcile.UndeclaredSignature, reconcile.NotEvaluated)
	run(since).wantKinds(t, "newer records, with --since")
}
