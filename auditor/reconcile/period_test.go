package reconcile_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/reconcile"
)

// A finding that aggregates several events counts only those in the audit period. In each
// case, an event occurs on the first day and may be repeated on the second. Only the second
// day is audited.
func TestAggregatesCoverOnlyAuditPeriod(t *testing.T) {
	refreshRevokedSession := func(w *world) { w.refresh("s1", "user:alice") }

	for name, c := range map[string]struct {
		setup func(w *world) // runs once, on the first day
		event func(w *world) // runs on the first day, and optionally again on the second
		want  reconcile.Kind
	}{
		"revoked session restored": {
			setup: func(w *world) {
				w.write("r1", audit.Record{Event: audit.EventRevoked, SID: "s1", ClientID: "login"})
				w.advance(time.Minute)
			},
			event: refreshRevokedSession,
			want:  reconcile.EndedSession,
		},
		"signature by a restored key": {
			setup: func(w *world) { w.request("update", "transit/restore/innocent") },
			event: func(w *world) { w.signUndeclared("innocent").sender = otherTeam },
			want:  reconcile.UndeclaredSignature,
		},
		"wrong key version in a hashed log": {
			setup: noEvent,
			event: func(w *world) {
				w.form = hashedLog
				b := w.recordIntents("r1", w.newToken(hmacRing))
				w.sign(b).version = 3
				w.recordOutcome(b, audit.OutcomeIssued)
			},
			want: reconcile.WrongVersion,
		},
		"signature by another identity": {
			setup: noEvent,
			event: func(w *world) {
				b := w.recordIntents("r1", w.newToken(ring))
				w.sign(b).sender.Role = "nightly-issuer"
				w.recordOutcome(b, audit.OutcomeIssued)
			},
			want: reconcile.OtherLogin,
		},
	} {
		for _, repeat := range []bool{false, true} {
			w := worldWith(unhashedLog, func(w *world) {
				c.setup(w)
				c.event(w)
			})
			w.advance(12 * time.Hour)
			midnight := w.now
			w.advance(time.Minute)
			w.issueTokens("r1", ring, 1)
			var want kinds
			if repeat {
				c.event(w)
				want = kinds{c.want}
			}
			w.issueTokens("r1", ring, 1)
			w.issueTokens("r2", ring, 1)
			cfg := w.config()
			cfg.Since = midnight

			got := compare(t, cfg, t.TempDir())
			got.wantKinds(t, name, want...)
			if repeat && len(got.findings) == 1 && (got.findings[0].Time.Before(midnight) || got.findings[0].Count > 1) {
				t.Errorf("%s: the finding includes the previous day: %+v", name, got.findings[0])
			}
		}
	}
}

// A truncated line is reported only when the day that contains it is audited, even if the
// file spans two days.
func TestDamageOutsideAuditPeriod(t *testing.T) {
	w := worldWith(unhashedLog, noEvent)
	firstDay := w.now
	w.advance(24 * time.Hour)
	midnight := w.now
	w.advance(time.Second)
	for range 3 {
		w.issueTokens("r1", ring, 1)
		w.issueTokens("r2", ring, 1)
	}
	rows := strings.SplitAfter(string(w.log()), "\n")
	rows[8] = rows[8][:200] + "\n"
	damaged := strings.Join(rows, "")

	for name, c := range map[string]struct {
		since, until time.Time
		want         kinds
	}{
		"the first day": {until: firstDay, want: kinds{reconcile.DamagedLog}},
		"the next day":  {since: midnight},
	} {
		cfg := w.config()
		cfg.Log.Stdin = bytes.NewReader([]byte(damaged))
		cfg.Since = c.since
		cfg.Until = c.until
		compare(t, cfg, t.TempDir()).ignoringGaps().wantKinds(t, name, c.want...)
	}
}

func TestCountsCoverOnlyAuditPeriod(t *testing.T) {
	w := worldWith(unhashedLog, func(w *world) {
		w.issueAfterLostResponse(w.newToken(ring))
		b := w.recordIntents("r1", w.newToken(ring))
		w.sign(b)
		w.recordOutcome(b, audit.OutcomeDiscarded)
		w.recordIntents("r1", w.newToken(ring)) // no outcome is recorded
	})
	w.advance(24 * time.Hour)
	midnight := w.now
	w.issueTokens("r1", ring, 1)
	cfg := w.config()
	cfg.Since = midnight
	got := compare(t, cfg, t.TempDir())
	if want := (counts{signatures: 1, intents: 1}); countsOf(&got.summary) != want {
		t.Errorf("got %+v, want %+v", countsOf(&got.summary), want)
	}
	if strings.Contains(got.notes, "replica r2 at") {
		t.Errorf("the notes mention a replica that was idle in the audit period: %s", got.notes)
	}
}

// Without --since and --until, the period is the time that both logs cover. It grows to include
// misuse only as far as a running replica may have been silent.
func TestDefaultPeriodIncludesNearbyMisuse(t *testing.T) {
	for name, c := range map[string]struct {
		offset   time.Duration // from the only records
		included bool
	}{
		"just after":  {14 * time.Second, true},
		"just before": {-14 * time.Second, true},
		"long after":  {2 * time.Minute, false},
		"long before": {-20 * 24 * time.Hour, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(unhashedLog)
			export := func() time.Time { return w.request("read", "transit/export/signing-key/"+ring).time }
			var at time.Time
			if c.offset < 0 {
				at = export()
				w.advance(-c.offset)
			}
			w.start("r1")
			w.issueTokens("r1", ring, 1)
			if c.offset > 0 {
				w.advance(c.offset)
				at = export()
			}

			got := w.compare(t)

			got.wantKinds(t, name, reconcile.Export)
			included := !at.Before(got.summary.From) && !at.After(got.summary.To)
			if included != c.included {
				t.Errorf("the period from %v to %v includes the finding at %v: got %t, want %t", got.summary.From, got.summary.To, at, included, c.included)
			}
		})
	}
}
