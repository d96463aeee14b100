package reconcile_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/reconcile"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/vaultkeys/mackeys"
)

type counts struct {
	signatures, fixedInputs, intents, canaries, retries, discarded, unknown, noOutcome int
}

func countsOf(s *reconcile.Summary) counts {
	return counts{
		signatures: s.Signatures, fixedInputs: s.Known, intents: s.Declarations, canaries: s.Canaries, retries: s.Retries,
		discarded: s.Discarded, unknown: s.Unknown, noOutcome: s.NoOutcome,
	}
}

// The expected counts start at a baseline for normal activity, and each step of the
// scenario adds to them.
func TestSummary(t *testing.T) {
	baseline := countsOf(&worldWith(hashedLog, noEvent).compare(t).summary)
	want := baseline
	w := worldWith(hashedLog, func(w *world) {
		// The request is lost, so the outcome is unknown.
		token := w.newToken(ring)
		w.recordOutcome(w.recordIntents("r1", token), audit.OutcomeUnknown)
		want.intents++
		want.unknown++

		// The replica retries the token in a batch with two new tokens. The request for one
		// of the new tokens is canceled.
		b := w.recordIntents("r1", token, w.newToken(ring), w.newToken(ring))
		w.sign(b)
		w.recordOutcome(b, audit.OutcomeIssued, audit.OutcomeDiscarded, audit.OutcomeIssued)
		want.intents += 3
		want.signatures += 3
		want.retries++
		want.discarded++

		// The replica crashes before recording the outcome.
		w.sign(w.recordIntents("r1", w.newToken(ring)))
		w.start("r1")
		want.intents++
		want.signatures++
		want.noOutcome++

		// A key derivation signs a fixed input, so it needs no intent record.
		w.signOne(macKey, item{input: base64Of(mackeys.Label), version: 1})
		want.fixedInputs++

		// These two requests produce notes, not findings.
		w.request("update", "auth/approle/role/signet-issuer/secret-id")
		w.request("read", "sys/storage/raft/snapshot")
	})
	result := w.compare(t)
	result.wantKinds(t, "the summary")
	result.wantNote(t, "SecretID", "the issuer (signet-issuer) created a SecretID for signet-issuer at")
	result.wantNote(t, "a snapshot", "the issuer (signet-issuer) saved a snapshot of Vault's storage (which contains the encrypted keys) at")
	s := &result.summary
	if got := countsOf(s); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	// worldWith issues three canaries before the event and three after.
	if baseline.canaries != 6 {
		t.Errorf("got %d canaries, want 6", baseline.canaries)
	}
	if len(s.Replicas) != 2 || !s.Replicas[0].Intact {
		t.Errorf("got replicas %+v, want 2 with intact chains", s.Replicas)
	}
	if s.LogFrom.IsZero() || !s.LogTo.After(s.LogFrom) {
		t.Errorf("got an invalid log span from %s to %s", s.LogFrom, s.LogTo)
	}
}

// Five tokens are recorded as issued but have no signature in the audit log. Only the third
// is a finding. The other four were issued outside the span of the audit log, or within
// Config.Margin of its start or end.
func TestRecordsOutsideLogSpan(t *testing.T) {
	w := newWorld(unhashedLog)
	w.start("r1")
	issueUnsigned := func() { w.recordOutcome(w.recordIntents("r1", w.newToken(ring)), audit.OutcomeIssued) }

	issueUnsigned()
	w.advance(time.Minute)
	w.issueTokens("r1", ring, 1) // the first entry in the audit log
	w.advance(9 * time.Second)
	issueUnsigned() // within the 10-second margin
	w.advance(20 * time.Second)
	issueUnsigned() // the only misuse
	w.advance(20 * time.Second)
	issueUnsigned()              // within the margin
	w.issueTokens("r1", ring, 1) // the last entry in the audit log
	w.advance(time.Hour)
	issueUnsigned()

	got := w.compare(t)
	got.wantKinds(t, "outside the log", reconcile.UnsignedRecord, reconcile.NotEvaluated)
	got.wantNote(t, "outside the log", "4 issued tokens are outside the span")
	if got.summary.NotCovered != 4 {
		t.Errorf("got %d uncovered records, want 4", got.summary.NotCovered)
	}
}

// Three requests have no response. While they are near the end of the log, they are not
// reported because they may still be in flight. Once the log extends a minute further, the
// two that have no intent record become findings.
func TestRequestsInFlight(t *testing.T) {
	w := worldWith(unhashedLog, noEvent)
	w.advance(5 * time.Second)
	w.signUndeclared(ring).responded = false
	w.request("read", "transit/export/signing-key/"+ring).responded = false
	w.sign(w.recordIntents("r1", w.newToken(ring))).responded = false
	w.start("r2")                   // extends the records past the requests
	w.advance(9 * time.Second)      // within the 10-second margin
	w.request("read", "sys/mounts") // the last entry in the audit log
	w.compare(t).wantKinds(t, "within the margin")

	w.advance(time.Minute)
	w.request("read", "sys/mounts")
	w.compare(t).wantKinds(t, "a minute later", reconcile.Export, reconcile.UndeclaredSignature)
}

// A request with a response is evaluated even in the last second of the log.
func TestEndOfLog(t *testing.T) {
	w := worldWith(unhashedLog, noEvent)
	b := w.issueTokens("r1", ring, 1)
	w.signOne(ring, itemOf(&b.items[0])) // the same token again
	w.signUndeclared(ring).sender = vaultlogtest.Identity{Accessor: "stolen", Address: "10.0.0.66"}
	w.request("read", "transit/backup/"+ring)
	w.compare(t).wantKinds(t, "the last second", reconcile.Backup, reconcile.UndeclaredSignature, reconcile.NotEvaluated)
}

// Only events in the audit period are reported. The scenario has one undeclared signature
// during normal activity. An hour after the last record, there are two more undeclared
// signatures and a key backup.
func TestAuditPeriod(t *testing.T) {
	w := worldWith(unhashedLog, func(w *world) { w.signUndeclared(ring) })
	afterFirstSignature := w.now
	w.advance(time.Hour)
	w.signUndeclaredBatch(ring, 2)
	w.request("read", "transit/backup/"+ring)
	afterBackup := w.now
	w.advance(time.Hour)
	w.request("read", "sys/mounts") // extends the log to cover every period tested below

	cfg := w.config()
	cfg.Until = afterFirstSignature
	compare(t, cfg, t.TempDir()).wantKinds(t, "until", reconcile.UndeclaredSignature)

	cfg = w.config()
	cfg.Since = afterFirstSignature
	got := compare(t, cfg, t.TempDir())
	got.wantKinds(t, "since", reconcile.UndeclaredSignature, reconcile.UndeclaredSignature, reconcile.Backup)

	// Nothing happens in this period, but the result is inconclusive because the records do
	// not cover it.
	cfg = w.config()
	cfg.Since = afterBackup.Add(time.Second)
	got = compare(t, cfg, t.TempDir())
	got.wantKinds(t, "after the records end", reconcile.NotEvaluated)
	if got.summary.Signatures != 0 {
		t.Errorf("got %d signatures, want 0", got.summary.Signatures)
	}
}

// Accepted findings are listed separately, along with the reason for accepting them. An
// accepted request ID does not have to be a UUID.
func TestAcceptedFindings(t *testing.T) {
	const backupRequestID = "Backup-1"
	batchRequestID := "" // set below
	w := worldWith(unhashedLog, func(w *world) {
		w.signUndeclared(ring) // not accepted
		batchRequestID = w.signUndeclaredBatch(ring, 2).requestID
		w.request("read", "transit/backup/"+ring).requestID = backupRequestID
	})
	cfg := w.config()
	cfg.Accepted = reconcile.Acceptances{{ID: batchRequestID}: {Reason: "load test"}, {ID: backupRequestID}: {Reason: "Vault migration"}}
	got := compare(t, cfg, t.TempDir())
	got.wantKinds(t, "accepted", reconcile.UndeclaredSignature)
	if want := 2 + 1; got.summary.Accepted != want { // two signatures and the backup
		t.Errorf("got %d accepted findings, want %d", got.summary.Accepted, want)
	}
	var accepted []string
	for _, row := range reconcile.Timeline(got.accepted) {
		accepted = append(accepted, fmt.Sprintf("%s %d %s: %s", row.Kind, row.Count, row.Identity, row.Reason))
	}
	slices.Sort(accepted)
	want := []string{"backup 1 the issuer (signet-issuer): Vault migration", "undeclared_signature 2 the issuer (signet-issuer): load test"}
	if !slices.Equal(accepted, want) {
		t.Errorf("got accepted %q, want %q", accepted, want)
	}

	hasID := func(f reconcile.Finding) bool { return f.Kind == reconcile.Backup && f.RequestID == backupRequestID }
	if all := w.compare(t).findings; !slices.ContainsFunc(all, hasID) {
		t.Errorf("want a backup with request ID %q, got %+v", backupRequestID, all)
	}
}

// A finding about a record is not accepted merely because the record contains an accepted
// request ID, since anyone who can write records could insert that ID.
func TestRecordCannotUseAcceptedID(t *testing.T) {
	w := worldWith(unhashedLog, func(w *world) { w.recordOutcome(w.recordIntents("r1", w.newToken(ring)), audit.OutcomeIssued) })
	cfg := w.config()
	cfg.Accepted = reconcile.Acceptances{{ID: placeholderRequestID}: {}}
	got := compare(t, cfg, t.TempDir())
	got.wantKinds(t, "accepted", reconcile.UnsignedRecord)
	if got.summary.Accepted != 0 {
		t.Errorf("got %d accepted findings, want 0", got.summary.Accepted)
	}
}

// Every hash request adds an entry to Vault's audit log, so hashes are requested only for
// the canaries in the audit period.
func TestHashRequestsAreLimitedToAuditPeriod(t *testing.T) {
	const perMinute = 50
	w := newWorld(hashedLog)
	w.start("r1")
	for range 100 {
		w.issueTokens("r1", ring, perMinute)
		w.issueCanary("r1", ring)
		w.advance(time.Minute)
	}
	cfg := w.config()
	cfg.Since = w.now.Add(-50 * time.Minute)
	cfg.Until = w.now.Add(-45 * time.Minute)
	got := compare(t, cfg, t.TempDir())
	got.wantKinds(t, "five minutes")
	if want := 5 * (perMinute + 1); got.summary.Declarations != want {
		t.Errorf("got %d intent records, want %d", got.summary.Declarations, want)
	}
	const maxCalls = 5 + 2 // five canaries, the first after the period, and one call to identify the salt
	if calls := w.hasher.calls.Load(); calls > maxCalls {
		t.Errorf("got %d hash requests, want at most %d", calls, maxCalls)
	}
}

// Recorded tokens are signed by three Vault identities: one with Signet's role, one with
// the role "agent", and one with no role. The notes list all three. If Signet's roles are
// known, every identity with a different role or no role is a finding.
func TestSigningIdentities(t *testing.T) {
	w := worldWith(unhashedLog, func(w *world) {
		withoutRole := vaultlogtest.Identity{Role: vaultlogtest.NoRole, Accessor: "a", Address: "10.0.0.7"}
		for _, identity := range []vaultlogtest.Identity{withoutRole, {Role: "agent"}} {
			b := w.recordIntents("r1", w.newToken(ring))
			w.sign(b).sender = identity
			w.recordOutcome(b, audit.OutcomeIssued)
		}
	})

	for name, c := range map[string]struct {
		ownRoles []reconcile.OwnRole // nil if Signet's roles are unknown
		want     kinds
	}{
		"only the issuer role is Signet's": {ownRoles: []reconcile.OwnRole{{Name: "signet-issuer"}}, want: kinds{reconcile.OtherLogin, reconcile.OtherLogin}},
		"the agent role is also Signet's":  {ownRoles: []reconcile.OwnRole{{Name: "signet-issuer"}, {Name: "agent"}}, want: kinds{reconcile.OtherLogin}},
		"Signet's roles are unknown":       {want: notEvaluated},
	} {
		cfg := w.config()
		cfg.OwnRoles = c.ownRoles
		got := compare(t, cfg, t.TempDir())
		got.wantKinds(t, name, c.want...)
		got.wantNote(t, name, "replica r1 at 10.0.0.7 requested 1 signature while authenticated as approle")
		got.wantNote(t, name, "replica r1 at 127.0.0.1 requested 1 signature while authenticated as agent")
		got.wantNote(t, name, "replica r1 at 127.0.0.1 requested 36 signatures while authenticated as the issuer (signet-issuer)")
	}
}

// An attacker forges record 2 of a nonexistent replica, hoping that their signatures will
// be attributed to the missing record 1. The signatures are still reported, because that
// replica has never signed anything.
func TestForgedRecordDoesNotHideSignatures(t *testing.T) {
	w := worldWith(unhashedLog, func(w *world) {
		for _, address := range []string{"10.0.0.1", "10.0.0.2", "10.0.0.2"} {
			w.signUndeclared(ring).sender = vaultlogtest.Identity{Address: address}
		}
	})
	w.start("r9")
	w.start("r9")
	w.chain("r9").Lines = w.chain("r9").Lines[1:] // keep only record 2
	w.compare(t).wantKinds(t, "forged record", slices.Repeat(kinds{reconcile.UndeclaredSignature}, 3)...)
}

// Replicas r1, r2 and r3 load a new clients file within 40 minutes of each other, as they
// would in a rollout. Replica r9 starts later with a third version of the file. The notes
// report that r9 is new, and that for two hours its file differed from that of the other
// replicas.
func TestReplicasInNotes(t *testing.T) {
	w := newWorld(unhashedLog)
	loadClients := func(replica string, fingerprint uint32) {
		w.write(replica, audit.Record{Event: audit.EventClients, Kind: "loaded", Fingerprint: fingerprint})
	}
	replicas := []string{"r1", "r2", "r3"}
	for _, name := range replicas {
		w.start(name)
		loadClients(name, 1)
	}

	for minute := range 180 {
		switch minute {
		case 10:
			loadClients("r1", 2)
		case 40:
			loadClients("r2", 2)
		case 50:
			loadClients("r3", 2)
		case 60:
			w.start("r9")
			loadClients("r9", 3)
			replicas = append(replicas, "r9")
		}

		w.advance(time.Minute)
		for _, name := range replicas {
			w.issueTokens(name, ring, 1)
		}
	}

	cfg := w.config()
	cfg.Since = w.now.Add(-150 * time.Minute) // after r1, r2 and r3 have started, so only r9 is new
	got := compare(t, cfg, t.TempDir())
	got.wantNote(t, "new", "first appear in the audit period: r9 at 2026-11-27 13:00")
	got.wantNote(t, "different clients", "differed from the majority: r9 for 2h0m0s.")
}

// A batch's first intent records may be in an older file, so their absence is not a finding.
func TestOutcomeWithoutIntentRecords(t *testing.T) {
	w := worldWith(unhashedLog, noEvent)
	// Drop both replicas' start records, and the first two of the five intent records in
	// the first batch.
	fromFifthRecord := strings.SplitAfterN(w.records(), "\n", 5)[4]
	cfg := w.config()
	cfg.Records.Stdin = strings.NewReader(fromFifthRecord)
	compare(t, cfg, t.TempDir()).wantKinds(t, "a rotated file")
}

// An undeclared signature is logged before the first record that was provided. It is a
// finding only if that record has sequence number 1. Otherwise, an older record that was
// not provided might account for it.
func TestOlderRecords(t *testing.T) {
	worldMissingRecords := func(n int) *world {
		w := newWorld(unhashedLog)
		w.signUndeclared(ring)
		w.advance(time.Minute)
		w.start("r1")
		for range 9 {
			w.issueTokens("r1", ring, 2)
			w.advance(10 * time.Second)
		}
		w.chain("r1").Lines = w.chain("r1").Lines[n:]
		return w
	}
	worldMissingRecords(0).compare(t).wantKinds(t, "all records", reconcile.UndeclaredSignature)

	got := worldMissingRecords(20).compare(t)
	got.wantKinds(t, "without the first 20 records", reconcile.NotEvaluated)
	if want := "before number 21 were not provided (-:1)"; !strings.HasSuffix(got.findings[0].Message, want) {
		t.Errorf("want a message ending in %q, got %s", want, got.findings[0].Message)
	}
}

// The last intent record is truncated. If the replica crashed while writing the record,
// nothing was signed and there is no finding. If Vault did sign the token, the file must
// have been truncated later, and the signature cannot be evaluated.
func TestTruncatedRecord(t *testing.T) {
	for name, c := range map[string]struct {
		signed bool
		want   kinds
	}{
		"the process crashed":    {signed: false},
		"the file was truncated": {signed: true, want: kinds{reconcile.NotEvaluated}},
	} {
		w := worldWith(unhashedLog, noEvent)
		b := w.recordIntents("r1", w.newToken(ring))
		if c.signed {
			w.sign(b)
		}
		w.advance(time.Minute)
		w.request("read", "sys/mounts") // extends the log well past the truncated record
		records := w.records()
		cfg := w.config()
		cfg.Records.Stdin = strings.NewReader(records[:len(records)-40])
		got := compare(t, cfg, t.TempDir())
		got.wantKinds(t, name, c.want...)
		// The note is the same in both cases, because the records alone cannot distinguish
		// them.
		got.wantNote(t, name, "1 record is incomplete. If a crash interrupted the write, the token was never signed. If the record was truncated later, the token may have been signed")
	}
}

// A truncated line or an omitted file leaves a gap in r1's records. Anything that the
// missing records could explain is reported as NotEvaluated. A signing request that uses
// r1's Vault token from another address is still reported as misuse.
func TestMissingRecords(t *testing.T) {
	truncateLine := func(rows []string, eventIndex int) []string {
		rows[eventIndex] = rows[eventIndex][:100] + "\n"
		return []string{strings.Join(rows, "")}
	}
	omit := func(n int) func(rows []string, eventIndex int) []string {
		return func(rows []string, eventIndex int) []string {
			return []string{strings.Join(rows[:eventIndex], ""), strings.Join(rows[eventIndex+n:], "")}
		}
	}
	issue := func(w *world) { w.issueTokens("r1", ring, 1) } // writes two records

	for name, c := range map[string]struct {
		event func(w *world)
		// files returns the contents of r1's record files. eventIndex is the index of the
		// event's first record in rows.
		files func(rows []string, eventIndex int) []string
		want  kinds
	}{
		"truncated intent record": {event: issue, files: truncateLine, want: kinds{reconcile.DamagedLog, reconcile.NotEvaluated}},
		"file starts between an intent record and its outcome": {
			event: issue, files: omit(1), want: kinds{reconcile.BrokenChain, reconcile.NotEvaluated},
		},
		"file omitted": {event: issue, files: omit(2), want: kinds{reconcile.BrokenChain, reconcile.NotEvaluated}},
		"a user's new login is in the omitted file": {
			event: func(w *world) {
				w.issueForSession("issue", "s1", "user:bob")
				w.write("r2", audit.Record{Event: audit.EventRevoked, Subject: "user:bob"})
				w.advance(time.Minute)
				w.issueForSession("issue", "s2", "user:bob")
				w.advance(time.Minute)
				w.refresh("s2", "user:bob")
			},
			files: omit(4),
			want:  kinds{reconcile.BrokenChain, reconcile.NotEvaluated},
		},
		"truncated intent record between a logout and a refresh": {
			event: func(w *world) {
				w.write("r2", audit.Record{Event: audit.EventRevoked, SID: "s1", ClientID: "login"})
				w.advance(time.Minute)
				issue(w)
				w.advance(time.Minute)
				w.refresh("s1", "user:alice")
			},
			files: truncateLine,
			want:  kinds{reconcile.DamagedLog, reconcile.NotEvaluated, reconcile.EndedSession},
		},
		"file omitted, and r1's Vault token is copied": {
			event: func(w *world) {
				w.signUndeclared(ring).sender = copiedToken
				issue(w)
			},
			files: omit(2),
			want:  kinds{reconcile.BrokenChain, reconcile.NotEvaluated, reconcile.UndeclaredSignature},
		},
	} {
		forEachForm(t, func(t *testing.T, form logForm) {
			eventIndex := 0
			w := worldWith(form, func(w *world) {
				eventIndex = len(w.chain("r1").Lines)
				c.event(w)
			})
			rows := strings.SplitAfter(w.chain("r1").Text(), "\n")
			cfg := w.config()
			cfg.Records.Paths = []string{testutil.TempFile(t, "r2", w.chain("r2").Text())}
			for _, text := range c.files(rows, eventIndex) {
				cfg.Records.Paths = append(cfg.Records.Paths, testutil.TempFile(t, "r1", text))
			}
			compare(t, cfg, t.TempDir()).wantKinds(t, name, c.want...)
		})
	}
}

// An attacker edits r1's first intent record and recomputes the hash chain. All six
// canaries reveal the change, because they carried the original chain hashes into Vault's
// audit log. The timeline attributes the change to r1's records, not to the identity that
// signed the canaries.
func TestRewrittenRecords(t *testing.T) {
	forEachForm(t, func(t *testing.T, form logForm) {
		w := worldWith(form, noEvent).dropHeads()
		w.rewrite(1, editRecord)
		got := w.compare(t).ignoringHeads()
		got.wantKinds(t, "recomputed", slices.Repeat(kinds{reconcile.BrokenAnchor}, 6)...)
		timeline := reconcile.Timeline(got.findings)
		if len(timeline) != 1 {
			t.Fatalf("got %d rows, want 1: %+v", len(timeline), timeline)
		}
		expect.Equal(t, "timeline[0].Replica", timeline[0].Replica, "r1")
		expect.Equal(t, "timeline[0].Identity", timeline[0].Identity, "")
		expect.Equal(t, "timeline[0].Request", timeline[0].Request, "")
		expect.Equal(t, "timeline[0].Count", timeline[0].Count, 6)
	})
}

// Replica r3 operates normally, but its records are not provided. If --replicas lists r3,
// its signatures make the result inconclusive instead of being reported as misuse.
// Signatures made with credentials copied from another replica are still reported.
func TestMissingReplica(t *testing.T) {
	all := []string{"r1", "r2", "r3"}
	r3 := vaultlogtest.Identity{Accessor: "r3", SecretID: "3", Host: "app3", Address: "10.0.0.3"}
	r3Activity := func(w *world) {
		w.derive(macKey, mackeys.Label)
		w.entries[len(w.entries)-1].sender = r3
		w.signUndeclaredBatch(ring, 2).sender = r3
	}

	for name, c := range map[string]struct {
		event    func(w *world)
		replicas []string
		want     kinds
	}{
		// One finding is for r3's requests. The other reports that r3 is listed but has no
		// records.
		"listed": {event: r3Activity, replicas: all, want: kinds{reconcile.NotEvaluated, reconcile.NotEvaluated}},
		"not listed": {
			event: r3Activity, want: kinds{reconcile.UndeclaredSignature, reconcile.UndeclaredSignature, reconcile.UndeclaredSignature},
		},
		"listed, and r1's Vault token is copied": {
			event:    func(w *world) { w.signUndeclared(ring).sender = copiedToken },
			replicas: all,
			want:     kinds{reconcile.NotEvaluated, reconcile.UndeclaredSignature},
		},
		"listed, and r1's SecretID is copied": {
			event: func(w *world) {
				b := w.recordIntents("r1", w.newToken(ring))
				w.sign(b).sender = vaultlogtest.Identity{Accessor: "r1", SecretID: "1"}
				w.recordOutcome(b, audit.OutcomeIssued)
				w.signUndeclared(ring).sender = vaultlogtest.Identity{Accessor: "stolen", SecretID: "1", Address: insiderAddress}
			},
			replicas: all,
			want:     kinds{reconcile.NotEvaluated, reconcile.UndeclaredSignature},
		},
	} {
		forEachForm(t, func(t *testing.T, form logForm) {
			cfg := worldWith(form, c.event).config()
			cfg.Replicas = c.replicas
			compare(t, cfg, t.TempDir()).wantKinds(t, name, c.want...)
		})
	}
}

// If the log does not show the previous min_decryption_version, there is no way to tell
// whether a change raised or lowered it. The change is therefore reported as a note.
func TestMinimumsWithUnknownPriorState(t *testing.T) {
	w := newWorld(unhashedLog)
	w.start("r1")
	w.issueTokens("r1", ring, 1)
	w.configure(map[string]any{"min_decryption_version": 2}, keyState{minDecryption: 2, minEncryption: 1})
	w.extendLog()
	got := w.compare(t)
	got.wantKinds(t, "minimum version set")
	got.wantNote(t, "minimum version set", "set minimum versions of the key signet-es256 (previous values not logged) at")
}

// If Vault is not available to compute hashes, some requests cannot be evaluated. A single
// undeclared signature in a hashed log could be the probe from `signet vault check`.
// Changes to roles and policies cannot be checked even in an unhashed log, because the
// bodies of sys and auth requests are always hashed.
func TestWithoutVault(t *testing.T) {
	hashedWorld := worldWith(hashedLog, noEvent)
	worldWithUndeclared := func(n int) *world { return worldWith(hashedLog, func(w *world) { w.signUndeclaredBatch(ring, n) }) }
	unhashedWorld := worldWith(unhashedLog, func(w *world) {
		w.requestWith("update", "auth/approle/role/signet-issuer", issuerRole())
		w.requestWith("update", "sys/policies/acl/signet-issuer", map[string]any{"policy": "any"})
	})

	cfg := hashedWorld.config()
	cfg.Hasher = nil
	got := compare(t, cfg, t.TempDir())
	got.wantKinds(t, "hashed, no Vault")
	cfg = hashedWorld.config()
	cfg.Hasher = brokenHasher{}
	got = compare(t, cfg, t.TempDir())
	got.wantKinds(t, "hashed, Vault is down", reconcile.NotEvaluated)
	got.wantNote(t, "hashed, Vault is down", "could not get audit log hashes")
	cfg = worldWithUndeclared(1).config()
	cfg.Hasher = nil
	compare(t, cfg, t.TempDir()).wantKinds(t, "hashed, one undeclared signature", reconcile.NotEvaluated)
	cfg = worldWithUndeclared(2).config()
	cfg.Hasher = nil
	compare(t, cfg, t.TempDir()).wantKinds(t, "hashed, two undeclared signatures", reconcile.UndeclaredSignature, reconcile.UndeclaredSignature)

	cfg = unhashedWorld.config()
	cfg.Hasher = nil
	compare(t, cfg, t.TempDir()).wantKinds(t, "unhashed, no Vault", reconcile.NotEvaluated, reconcile.NotEvaluated)
	cfg = unhashedWorld.config()
	cfg.Hasher = brokenHasher{}
	got = compare(t, cfg, t.TempDir())
	got.wantKinds(t, "unhashed, Vault is down", reconcile.NotEvaluated, reconcile.NotEvaluated)
	got.wantNote(t, "unhashed, Vault is down", "could not get audit log hashes")

	// The role is verified while Vault is still up. The policy's hash does not match,
	// perhaps because the entry came from an audit device with a different salt. Vault goes
	// down before that possibility can be checked.
	cfg = unhashedWorld.config()
	cfg.Hasher = &saltProbeFailingHasher{}
	got = compare(t, cfg, t.TempDir())
	got.wantKinds(t, "unhashed, Vault goes down", reconcile.NotEvaluated)
	got.wantNote(t, "unhashed, Vault goes down", "could not get audit log hashes")
}

func TestUnresolvedHashesNameTheCause(t *testing.T) {
	for want, change := range map[string]func(*reconcile.Config){
		"because no Vault token was provided": func(cfg *reconcile.Config) { cfg.Hasher = nil },
		"because the request to Vault failed": func(cfg *reconcile.Config) { cfg.Hasher = brokenHasher{} },
	} {
		cfg := worldWith(hashedLog, func(w *world) { w.signUndeclared(ring) }).config()
		change(&cfg)
		got := compare(t, cfg, t.TempDir()).withoutAnchors()
		got.wantKinds(t, want, reconcile.NotEvaluated)
		if !strings.Contains(fmt.Sprint(got.findings), want) {
			t.Errorf("want a message containing %q, got %+v", want, got.findings)
		}
	}
}

var errDown = errors.New("connection refused")

type brokenHasher struct{}

func (brokenHasher) All(context.Context, []string) ([]string, error) { return nil, errDown }

// A saltProbeFailingHasher fails only when it is asked to hash "jws", the value that is
// used to identify an audit device's salt.
type saltProbeFailingHasher struct{ hasher }

func (h *saltProbeFailingHasher) All(ctx context.Context, values []string) ([]string, error) {
	if slices.Contains(values, "jws") {
		return nil, errDown
	}
	return h.hasher.All(ctx, values)
}

func TestUnhashedLogNeedsNoVault(t *testing.T) {
	w := worldWith(unhashedLog, noEvent)
	w.compare(t).wantKinds(t, "unhashed")
	if calls := w.hasher.calls.Load(); calls != 0 {
		t.Errorf("got %d hash requests, want 0", calls)
	}
}

// Run removes its temporary copies of standard input even if it fails.
func TestFailedRunRemovesTemporaryFiles(t *testing.T) {
	w := worldWith(hashedLog, func(w *world) { w.signUndeclared(ring) })

	for name, change := range map[string]func(cfg *reconcile.Config, cancel func()){
		"canceled while reading": func(cfg *reconcile.Config, cancel func()) {
			cfg.Progress = func(reconcile.Stage, int64, int64) { cancel() }
		},
		"canceled while hashing": func(cfg *reconcile.Config, cancel func()) {
			cfg.Progress = func(stage reconcile.Stage, _, _ int64) {
				if stage == reconcile.Hashing {
					cancel()
				}
			}
		},
		"missing file": func(cfg *reconcile.Config, _ func()) { cfg.Records.Paths = []string{"/nonexistent"} },
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			cfg := w.config()
			cfg.TempDir = t.TempDir()

			change(&cfg, cancel)
			if _, err := reconcile.Run(ctx, cfg); err == nil {
				t.Error("Run succeeded, want an error")
			}
			wantEmpty(t, cfg.TempDir)
		})
	}
}

func TestRequiredConfig(t *testing.T) {
	for name, drop := range map[string]func(*reconcile.Config){
		"log":     func(c *reconcile.Config) { c.Log.Paths = nil },
		"records": func(c *reconcile.Config) { c.Records.Paths = nil },
		"keys":    func(c *reconcile.Config) { c.Keys = nil },
	} {
		cfg := worldWith(unhashedLog, noEvent).config()
		drop(&cfg)
		if _, err := reconcile.Run(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "requires an audit log, records and keys") {
			t.Errorf("missing %s: got %v, want a configuration error", name, err)
		}
	}
}

func TestTempDirMustExist(t *testing.T) {
	cfg := worldWith(unhashedLog, noEvent).config()
	cfg.TempDir = "/nonexistent"
	if _, err := reconcile.Run(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "copying to a temporary file") {
		t.Errorf("got error %v, want a failure to copy the input", err)
	}
}

func TestRequestFlood(t *testing.T) {
	const flood = 50_100
	w := worldWith(unhashedLog, noEvent)
	log := bytes.NewBuffer(w.log())
	for i := range flood {
		fmt.Fprintf(log, `{"type":"response","time":%q,"request":{"id":"flood-%d","operation":"read","path":"transit/backup/%s"}}`+"\n", w.now.Format(time.RFC3339Nano), i, ring)
	}
	cfg := w.config()
	cfg.Log.Stdin = log
	if got := compare(t, cfg, t.TempDir()).summary.Findings[reconcile.Backup]; got != flood {
		t.Errorf("got %d findings, want %d", got, flood)
	}
}

// With MaxUnmatched set to 100, only 100 of 150 undeclared signatures are reported
// individually. The other 50 are combined into one NotEvaluated finding.
func TestMaxUnmatched(t *testing.T) {
	cfg := worldWith(unhashedLog, func(w *world) {
		for range 150 {
			w.signUndeclared(ring)
		}
	}).config()
	cfg.MaxUnmatched = 100
	want := append(slices.Repeat(kinds{reconcile.UndeclaredSignature}, 100), reconcile.NotEvaluated)
	compare(t, cfg, t.TempDir()).wantKinds(t, "150 signatures", want...)
}

// The summary states the audit period. If more than a minute of that period is missing from
// either log, the gap is reported.
func TestPeriodCoverage(t *testing.T) {
	// The records start at 12:00:00 and the audit log at 12:00:10. Both end at 12:01:20.
	w := worldWith(unhashedLog, noEvent)
	at := func(hour, minute, second int) time.Time {
		return time.Date(2026, 11, 27, hour, minute, second, 0, time.UTC)
	}
	log := string(w.log())
	lateLog := log[strings.Index(log, "12:00:3"):] // starts partway through the first line dated 12:00:30
	for name, c := range map[string]struct {
		since, until time.Time
		log          string // defaults to the whole log
		missing      int    // number of logs that do not cover the period
		message      string
	}{
		"no period":             {},
		"within a minute":       {since: at(11, 59, 20), until: at(12, 2, 10)},
		"before both logs":      {since: at(11, 58, 0), missing: 2, message: "starts at"},
		"after both logs":       {until: at(13, 0, 0), missing: 2, message: "ends at 2026-11-27 12:01:20 UTC and does not cover 2026-11-27 13:00:00 UTC"},
		"audit log starts late": {since: at(11, 59, 10), log: lateLog, missing: 1, message: "Vault's audit log starts at"},
	} {
		cfg := w.config()
		cfg.Since = c.since
		cfg.Until = c.until
		if c.log != "" {
			cfg.Log.Stdin = strings.NewReader(c.log)
		}
		got := compare(t, cfg, t.TempDir())
		got.wantKinds(t, name, slices.Repeat(kinds{reconcile.NotEvaluated}, c.missing)...)
		if !strings.Contains(fmt.Sprint(got.findings), c.message) {
			t.Errorf("%s: want a message containing %q, got %+v", name, c.message, got.findings)
		}

		s := &got.summary
		wantFrom := c.since
		if c.since.IsZero() {
			wantFrom = s.LogFrom // by default, the period starts once both logs have started
		}
		if !s.From.Equal(wantFrom) {
			t.Errorf("%s: got period start %s, want %s", name, s.From, wantFrom)
		}
		if !c.until.IsZero() && !s.To.Equal(c.until) {
			t.Errorf("%s: got period end %s, want %s", name, s.To, c.until)
		}
	}
}

// If an unconfigured key ring appears in another deployment's records, the result is only a
// note. If it appears in this deployment's records, the ring must have been removed from
// the configuration. Its signatures then go unchecked, so the result is inconclusive.
func TestOtherRings(t *testing.T) {
	for replica, want := range map[string]kinds{"other-1": nil, "r1": {reconcile.NotEvaluated}} {
		got := worldWith(unhashedLog, func(w *world) {
			w.start(replica)
			w.recordOutcome(w.recordIntents(replica, w.newToken("signet-old")), audit.OutcomeIssued)
		}).compare(t)
		got.wantKinds(t, replica, want...)
		if want == nil {
			got.wantNote(t, replica, "skipped 1 intent record for")
		}
	}
}

func TestFindingsAreSorted(t *testing.T) {
	w := worldWith(unhashedLog, func(w *world) {
		for range 20 {
			w.signUndeclaredBatch(ring, 3)
		}
	})
	got := w.compare(t)
	got.wantKinds(t, "60 signatures", slices.Repeat(kinds{reconcile.UndeclaredSignature}, 20*3)...)
	if !slices.IsSortedFunc(got.findings, func(a, b reconcile.Finding) int { return a.Time.Compare(b.Time) }) {
		t.Errorf("findings are not sorted by time: %+v", got.findings)
	}
}

func TestSightings(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		play func(n *night) (requestID string)
		want reconcile.Sighting
	}{
		"removed":  {play: func(*night) string { return "removed" }},
		"recorded": {want: reconcile.Sighting{Logged: true, Recorded: true}, play: func(n *night) string { return n.issueTokens("r1", ring, 1).requestID }},
		"the response was lost": {want: reconcile.Sighting{Logged: true, Recorded: true}, play: func(n *night) string {
			return n.sign(n.loseBatch(1)).requestID
		}},
		"edited to look rejected, and named by an added record": {want: reconcile.Sighting{Logged: true}, play: func(n *night) string {
			e := n.signUndeclared(ring)
			e.err = "permission denied"
			n.start("host" + audit.CommandsSuffix)
			n.write("host"+audit.CommandsSuffix, audit.Record{Event: audit.EventCommand, RequestID: e.requestID})
			return e.requestID
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newNight()
			id := c.play(n)
			n.tick()
			cfg := n.periodConfig()
			cfg.Sought, cfg.TempDir = []string{id}, t.TempDir()

			result, err := reconcile.Run(t.Context(), cfg)
			if err != nil {
				t.Fatal(err)
			}
			if got := *result.Sightings[id]; got != c.want || result.Summary.Verdict != reconcile.Clean {
				t.Errorf("got %+v and %+v, want %+v and no finding", got, result.Findings, c.want)
			}
		})
	}
}
