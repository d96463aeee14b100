package reconcile_test

import (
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
)

var notEvaluated = kinds{reconcile.NotEvaluated}

// configWithLogs returns a configuration that reads the given files instead of w's log.
func (w *world) configWithLogs(t *testing.T, logs ...[]byte) reconcile.Config {
	t.Helper()
	cfg := w.config()
	cfg.Log.Paths = nil
	for _, log := range logs {
		cfg.Log.Paths = append(cfg.Log.Paths, testutil.TempFile(t, "audit.log", log))
	}
	return cfg
}

func TestLostResponses(t *testing.T) {
	forEachForm(t, func(t *testing.T, form logForm) {
		withoutResponse := func(outcome audit.Outcome) *world {
			return worldWith(form, func(w *world) {
				b := w.recordIntents("r1", w.newToken(ring))
				w.sign(b).responded = false
				w.recordOutcome(b, outcome)
				w.readKey() // a concurrent request
			})
		}
		withoutResponse(audit.OutcomeUnknown).compare(t).wantKinds(t, "Vault was killed before it responded")

		w := withoutResponse(audit.OutcomeIssued)
		lost := &w.entries[w.eventStart]
		w.compare(t).wantKinds(t, "a shipper dropped the response", reconcile.NotEvaluated)

		cfg := w.config()
		cfg.Since = lost.time.Add(time.Second)
		compare(t, cfg, t.TempDir()).wantKinds(t, "before the period")

		cfg = w.config()
		cfg.Accepted = reconcile.Acceptances{{ID: lost.requestID}: {}}
		compare(t, cfg, t.TempDir()).wantKinds(t, "accepted")

		cfg = w.configWithLogs(t, w.logPart(ourSalt, 0, w.eventEnd), w.logPart(ourSalt, w.eventEnd, len(w.entries)))
		compare(t, cfg, t.TempDir()).wantKinds(t, "the node's file ends")

		incomplete := w.log()
		lost.responded = true
		cfg = w.configWithLogs(t, incomplete, w.logPart(otherSalt, 0, len(w.entries)))
		compare(t, cfg, t.TempDir()).wantKinds(t, "another device has the response")

		w.entries = slices.Delete(w.entries, w.eventStart, w.eventStart+1)
		w.compare(t).wantKinds(t, "the request is missing too", reconcile.UnsignedRecord)
	})
}

// A log shipper may rotate its files more often than the margin.
func TestLostResponseBeforeRotation(t *testing.T) {
	w := worldWith(hashedLog, func(w *world) {
		b := w.recordIntents("r1", w.newToken(ring))
		w.sign(b).responded = false
		w.recordOutcome(b, audit.OutcomeIssued)
		w.advance(2 * time.Second)
		w.readKey()
	})
	cfg := w.configWithLogs(t, w.logPart(ourSalt, 0, w.eventEnd), w.logPart(ourSalt, w.eventEnd, len(w.entries)))
	compare(t, cfg, t.TempDir()).wantKinds(t, "rotated", reconcile.NotEvaluated)
}

// saltWorld returns a world that signs with the given rings once every 20 seconds, four
// times before the event and four times after it.
func saltWorld(form logForm, event func(*world), rings ...string) *world {
	w := newWorld(form)
	w.start("r1")
	for round := range 8 {
		if round == 4 {
			w.eventStart = len(w.entries)
			event(w)
		}
		for _, name := range rings {
			w.issueTokens("r1", name, 1)
		}
		w.advance(20 * time.Second)
	}
	return w
}

// resaltedLog returns a log whose salt changes at the entry with the given index.
func (w *world) resaltedLog(at int) []byte {
	return append(w.logPart(otherSalt, 0, at), w.logPart(ourSalt, at, len(w.entries))...)
}

func TestSaltChange(t *testing.T) {
	disable := oneRequest("delete", "sys/audit/file", nil)

	for name, c := range map[string]struct {
		rings        []string // default: ring
		event        func(*world)
		shift        int           // entries between the event and the change of salt
		since, until time.Duration // relative to the event; zero means unbounded
		want         kinds
	}{
		"signatures":               {want: notEvaluated},
		"HMACs":                    {rings: []string{hmacRing}, want: notEvaluated},
		"both, reported once":      {rings: []string{ring, hmacRing}, want: notEvaluated},
		"before the period":        {since: time.Second},
		"after the period":         {until: -30 * time.Second},
		"at the period's start":    {since: -time.Second, want: notEvaluated},
		"at the period's end":      {until: -time.Second, want: notEvaluated},
		"disabled through the API": {event: disable, want: kinds{reconcile.AuditDeviceChanged}},
		"disabled earlier":         {event: disable, shift: 3, want: kinds{reconcile.AuditDeviceChanged, reconcile.NotEvaluated}},
		"disabled later":           {event: disable, shift: -2, want: kinds{reconcile.AuditDeviceChanged, reconcile.NotEvaluated}},
		"enabled through the API": {
			event: func(w *world) { w.request("update", "sys/audit/file").firstDevice = true },
			want:  kinds{reconcile.AuditDeviceChanged},
		},
		"an additional device is no excuse": {event: oneRequest("update", "sys/audit/second", map[string]any{"type": "file"}), want: notEvaluated},
		"a rejected request is no excuse": {
			event: func(w *world) { w.request("delete", "sys/audit/file").err = "permission denied" },
			want:  notEvaluated,
		},
	} {
		if c.rings == nil {
			c.rings = []string{ring}
		}
		if c.event == nil {
			c.event = noEvent
		}

		forEachForm(t, func(t *testing.T, form logForm) {
			w := saltWorld(form, c.event, c.rings...)
			cfg := w.configWithLogs(t, w.resaltedLog(w.eventStart+c.shift))
			if c.since != 0 {
				cfg.Since = w.entries[w.eventStart].time.Add(c.since)
			}
			if c.until != 0 {
				cfg.Until = w.entries[w.eventStart].time.Add(c.until)
			}
			compare(t, cfg, t.TempDir()).wantKinds(t, name, c.want...)
		})
	}
}

func TestAcceptSaltChange(t *testing.T) {
	w := saltWorld(hashedLog, noEvent, ring)
	cfg := w.configWithLogs(t, w.resaltedLog(w.eventStart))
	cfg.Accepted = reconcile.Acceptances{{ID: "salt:" + w.entries[w.eventStart].requestID}: {}}
	if got := compare(t, cfg, t.TempDir()); len(got.findings) != 0 || len(got.accepted) != 1 {
		t.Errorf("got findings %+v and accepted %+v, want one accepted", got.findings, got.accepted)
	}
}

func TestOverlappingSalts(t *testing.T) {
	// If Vault's clock is ahead, a request is paired before its duplicate is read.
	for _, skew := range []time.Duration{0, time.Second} {
		w := saltWorld(hashedLog, noEvent, ring)
		for i := range w.entries {
			w.entries[i].time = w.entries[i].time.Add(skew)
		}
		for name, logs := range map[string][][]byte{
			"one request in common":         {w.logPart(otherSalt, 0, 4), w.logPart(ourSalt, 3, 8)},
			"another device covers the gap": {w.resaltedLog(4), w.logPart("third", 0, 8)},
			"a temporary device":            {w.logPart("third", 1, 3), w.logPart(otherSalt, 5, 7), w.log()},
		} {
			compare(t, w.configWithLogs(t, logs...), t.TempDir()).wantKinds(t, fmt.Sprint(name, ", skew ", skew))
		}
	}
}

func TestOtherParametersAreNoSaltChange(t *testing.T) {
	w := saltWorld(hashedLog, noEvent, ring)
	w.issueTokens("r1", hmacRing, 1)
	w.compare(t).wantKinds(t, "another algorithm")

	e := w.signUndeclared(ring)
	e.sender, e.params = admin, map[string]string{"marshaling_algorithm": "asn1"}
	cfg := w.configWithLogs(t, w.log(), w.log())
	compare(t, cfg, t.TempDir()).wantKinds(t, "a request without a record", reconcile.UndeclaredSignature)

	w = saltWorld(hashedLog, noEvent, ring)
	unhashed := strings.ReplaceAll(string(w.resaltedLog(4)), hashWith(otherSalt, "jws"), "jws")
	compare(t, w.configWithLogs(t, []byte(unhashed)), t.TempDir()).wantKinds(t, "an unhashed parameter")
}

func TestTooManySalts(t *testing.T) {
	w := newWorld(unhashedLog)
	w.start("r1")
	var log []byte
	for i := range 300 {
		w.issueTokens("r1", ring, 1)
		log = append(log, w.logPart(fmt.Sprint(i), i, i+1)...)
	}
	compare(t, w.configWithLogs(t, w.log(), log), t.TempDir()).wantKinds(t, "300 salts", reconcile.NotEvaluated)
}

var otherTeam = vaultlogtest.Identity{Role: "billing", Policies: []string{"billing"}}

func TestSigningWithUnconfiguredKey(t *testing.T) {
	for name, c := range map[string]struct {
		edit      func(*entry)
		tokenFile bool
		want      kinds
	}{
		"Signet's role":            {edit: func(*entry) {}, want: notEvaluated},
		"through another policy":   {edit: func(e *entry) { e.sender.Policies = []string{"custom"} }, want: notEvaluated},
		"no response":              {edit: func(e *entry) { e.responded = false }, want: notEvaluated},
		"an HMAC":                  {edit: func(e *entry) { e.path = "transit/hmac/removed" }, want: notEvaluated},
		"a former mount":           {edit: func(e *entry) { e.path, e.items = "former/sign/"+ring, nil }, want: notEvaluated},
		"rejected":                 {edit: func(e *entry) { e.err = "permission denied" }},
		"failed":                   {edit: func(e *entry) { e.items[0].failed = true }},
		"another team":             {edit: func(e *entry) { e.sender = otherTeam }},
		"token file":               {edit: func(*entry) {}, tokenFile: true, want: slices.Repeat(notEvaluated, 2)},
		"token file, another team": {edit: func(e *entry) { e.sender = otherTeam }, tokenFile: true, want: notEvaluated}, // for the unknown roles
	} {
		w := worldWith(hashedLog, func(w *world) {
			e := w.signUndeclared(ring)
			e.path = "transit/sign/removed"
			c.edit(e)
		})
		cfg := w.config()
		if c.tokenFile {
			cfg.OwnRoles = nil
		}
		compare(t, cfg, t.TempDir()).wantKinds(t, name, c.want...)

		cfg = w.config()
		cfg.Since = w.entries[w.eventEnd].time
		compare(t, cfg, t.TempDir()).wantKinds(t, name+", before the period")
	}
}

func TestUnconfiguredKeyCountsOnlyOpenSignatures(t *testing.T) {
	w := worldWith(hashedLog, func(w *world) {
		for range 3 {
			w.signUndeclared("removed")
			w.advance(time.Second)
		}
	})
	cfg := w.configWithLogs(t, w.log(), w.log())
	cfg.Since = w.entries[w.eventStart+1].time
	cfg.Accepted = reconcile.Acceptances{{ID: w.entries[w.eventStart+1].requestID}: {}}
	if got := compare(t, cfg, t.TempDir()).findings; len(got) != 1 || got[0].Count != 1 {
		t.Errorf("got %+v, want one finding for the last signature", got)
	}
}

// Vault's AWS auth method logs the ID of a role, but not its name.
func TestRoleID(t *testing.T) {
	const id = "5d1c7a90-0000-4000-8000-000000000001"
	for name, c := range map[string]struct {
		metadata, own string
		wantHint      string // empty if the identity is Signet's
	}{
		"listed":                {metadata: `"role_id":"` + id + `"`, own: id},
		"not listed":            {metadata: `"role_id":"` + id + `"`, own: "agent", wantHint: "--role " + id},
		"a SecretID's metadata": {metadata: `"role_id":"` + id + `","role_name":"billing"`, own: id, wantHint: "--role billing"},
	} {
		w := worldWith(hashedLog, noEvent)
		cfg := w.configWithLogs(t, []byte(strings.ReplaceAll(string(w.log()), `"role_name":"signet-issuer"`, c.metadata)))
		cfg.OwnRoles = []reconcile.OwnRole{{Name: c.own}}
		got := compare(t, cfg, t.TempDir())
		if c.wantHint == "" {
			got.wantKinds(t, name)
		} else if got.summary.Findings[reconcile.OtherLogin] == 0 || !strings.Contains(got.findings[0].Message, c.wantHint) {
			t.Errorf("%s: got %+v, want other_login with %q", name, got.findings, c.wantHint)
		}
	}
}

func TestUncheckedIdentitiesAreInconclusive(t *testing.T) {
	cfg := worldWith(hashedLog, noEvent).config()
	cfg.OwnRoles = nil
	got := compare(t, cfg, t.TempDir())
	got.wantKinds(t, "unknown roles", reconcile.NotEvaluated)
	if want := "--role"; !t.Failed() && !strings.Contains(got.findings[0].Description, want) {
		t.Errorf("got %q, want it to contain %q", got.findings[0].Description, want)
	}
}

func TestLogThatEndsEarlyIsInconclusive(t *testing.T) {
	w := saltWorld(hashedLog, noEvent, ring)
	for name, c := range map[string]struct {
		from, to int
		until    time.Time
		want     reconcile.Verdict
	}{
		"ends early":          {to: 4, want: reconcile.Inconclusive},
		"ends before --until": {to: 4, until: w.entries[7].time, want: reconcile.Inconclusive},
		"ends after --until":  {to: 4, until: w.entries[2].time, want: reconcile.Clean},
		"starts late":         {from: 4, to: 8, want: reconcile.Clean},
	} {
		cfg := w.configWithLogs(t, w.logPart(ourSalt, c.from, c.to))
		cfg.Until = c.until
		expect.Equal(t, name, compare(t, cfg, t.TempDir()).summary.Verdict, c.want)
	}
}

// The margin before the log's end can begin between an intent record and its request.
func TestRequestInFlightIsNotUnsigned(t *testing.T) {
	for delay, want := range map[time.Duration]kinds{2 * time.Second: nil, 15 * time.Second: {reconcile.UnsignedRecord}} {
		w := saltWorld(hashedLog, noEvent, ring)
		w.readKey()
		b := w.recordIntents("r1", w.newToken(ring))
		w.advance(delay)
		w.sign(b).responded = false
		w.recordOutcome(b, audit.OutcomeIssued)
		w.advance(9 * time.Second)
		w.readKey()
		w.compare(t).wantKinds(t, fmt.Sprint("sent after ", delay), want...)
	}
}
