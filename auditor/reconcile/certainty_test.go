package reconcile_test

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/logscan"
	"signet/auditor/reconcile"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/auditor/watch"
	"signet/testutil/expect"
	"signet/testutil/realtest"
)

const (
	roundInterval = 30 * time.Second
	// tolerated is how late a line may be without raising anything.
	tolerated = 3 * time.Minute
	// promised is how long an alarm or blindness may take.
	promised = 5 * time.Minute
)

// A shipment is a line on its way to the audit host.
type shipment struct {
	source  string // vault/NODE or records/REPLICA
	arrives time.Time
	text    string
}

// takeLines removes all lines from both logs. Each arrives when it is written.
func (w *world) takeLines(node string) (all []shipment) {
	at := w.now
	add := func(source, text string) {
		// A line without a timestamp follows the previous line.
		if _, after, ok := strings.Cut(text, `"time":"`); ok {
			value, _, _ := strings.Cut(after, `"`)
			at, _ = time.Parse(time.RFC3339Nano, value)
		}
		all = append(all, shipment{source: source, arrives: at, text: text})
	}

	for line := range strings.Lines(string(w.log())) {
		add("vault/"+node, line)
	}
	w.shipped, w.entries = w.shipped+len(w.entries), nil
	for _, name := range slices.Sorted(maps.Keys(w.chains)) {
		for _, line := range w.chains[name].Lines {
			add("records/"+name, line+"\n")
		}
		w.chains[name].Lines = nil
	}
	return all
}

// An auditHost has a watch, and a file for each source and day of arrival.
type auditHost struct {
	t       *testing.T
	dir     string
	config  reconcile.Config
	state   *watch.State
	pending []shipment
	files   map[string][]string // by date and log, such as 2026-11-27/vault
}

func newAuditHost(t *testing.T) *auditHost {
	t.Helper()
	h := &auditHost{t: t, dir: t.TempDir(), config: newWorld(hashedLog).config(), state: &watch.State{}, files: map[string][]string{}}
	h.config.Margin, h.config.TempDir = 10*time.Second, h.dir
	return h
}

func (h *auditHost) check(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

// receive appends the lines that have arrived by now.
func (h *auditHost) receive(now time.Time) {
	slices.SortStableFunc(h.pending, func(a, b shipment) int { return a.arrives.Compare(b.arrives) })
	texts := map[string][]byte{}
	for len(h.pending) > 0 && !h.pending[0].arrives.After(now) {
		s := h.pending[0]
		name := filepath.Join(s.arrives.Format(time.DateOnly), s.source)
		texts[name], h.pending = append(texts[name], s.text...), h.pending[1:]
	}

	for name, text := range texts {
		path, log := filepath.Join(h.dir, name), filepath.Dir(name)
		if !slices.Contains(h.files[log], path) {
			h.files[log] = append(h.files[log], path)
			h.check(os.MkdirAll(filepath.Dir(path), 0o700))
		}
		f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		h.check(err)
		_, err = f.Write(text)
		h.check(err)
		h.check(f.Close())
		h.check(os.Chtimes(path, now, now))
	}
}

// configAt returns a configuration that names the files of the last days.
func (h *auditHost) configAt(now time.Time, days int) reconcile.Config {
	c := h.config
	c.Now, c.Log, c.Records = now, logscan.Source{}, logscan.Source{}
	for age := range days {
		date := now.AddDate(0, 0, -age).Format(time.DateOnly)
		c.Log.Paths = append(c.Log.Paths, h.files[filepath.Join(date, "vault")]...)
		c.Records.Paths = append(c.Records.Paths, h.files[filepath.Join(date, "records")]...)
	}
	slices.Sort(c.Log.Paths)
	slices.Sort(c.Records.Paths)
	return c
}

func (h *auditHost) round(now time.Time) {
	h.t.Helper()
	h.receive(now)
	h.check(h.state.Round(h.t.Context(), h.configAt(now, 2)))
}

// sendWatchRequest adds the request that the watch sends in each round.
func (w *world) sendWatchRequest() {
	w.request("read", "auth/token/lookup-self").sender = vaultlogtest.Identity{
		Accessor: "watch", Role: "signet-auditor", Address: "10.0.9.1", Policies: []string{"signet-auditor"},
	}
}

// A planted holds the lines of an event in normal traffic, which continues until any alarm is due.
type planted struct {
	lines []shipment
	event logscan.Span // when it happened
}

func plant(form logForm, event func(*world)) *planted {
	p := &planted{}
	w := worldWith(form, func(w *world) {
		p.event.From = w.now
		event(w)
		p.event.To = w.now
	})
	for w.now.Before(p.event.To.Add(promised)) {
		w.advance(45 * time.Second)
		w.issueCanary("r1", ring)
		w.issueCanary("r2", hmacRing)
		w.readKey()
	}

	end := w.now
	for w.now = newWorld(form).now; w.now.Before(end); w.advance(roundInterval) {
		w.sendWatchRequest()
	}
	p.lines = w.takeLines("node")
	return p
}

// An outcome is the first thing that the watch makes of an event.
type outcome string

const (
	atOnce       outcome = "a misuse alarm in the next round"
	afterRecord  outcome = "a misuse alarm after the replica's next record"
	afterMinutes outcome = "an alarm after three to five minutes"
	goesBlind    outcome = "blindness"
	noAlarm      outcome = "nothing before the night"
)

// watch runs rounds, of which one is at the given time, until the outcome is known.
func (p *planted) watch(t *testing.T, boundary time.Time) (outcome, []watch.Alarm) {
	t.Helper()
	const reread = 2 * time.Minute // unless an alarm waits, later rounds no longer read a line
	h := newAuditHost(t)
	h.pending = slices.Clone(p.lines)

	first := boundary.Add(-boundary.Sub(p.event.From).Truncate(roundInterval) - roundInterval)
	for now := first; ; now = now.Add(roundInterval) {
		h.round(now)
		age, paging := now.Sub(p.event.To), h.state.Paging()
		proven := slices.ContainsFunc(paging, func(a watch.Alarm) bool { return a.Level == reconcile.Proven })
		switch {
		case proven && age < roundInterval:
			return atOnce, paging
		case proven && age < 2*roundInterval:
			return afterRecord, paging
		case !proven && len(paging) > 0 && now.Sub(p.event.From) >= tolerated:
			return afterMinutes, paging
		case len(paging) > 0:
			return outcome("an alarm after " + age.String()), paging
		case h.state.IsBlind(now):
			return goesBlind, h.state.Alarms
		case age > promised-roundInterval, age > reread && len(h.state.Alarms) == 0:
			return noAlarm, h.state.Alarms
		}
	}
}

// thefts adds to misuses the ways to sign with a replica's credentials.
var thefts = map[string]func(*world){
	"a replica's exact form, with a new login": func(w *world) {
		w.logIn("auth/approle/login", attacker)
		w.imitateReplica().sender = attacker
	},
	"a replica's exact form, with its live token": func(w *world) { w.imitateReplica() },
	"a plain request, with a replica's live token": func(w *world) {
		w.signOne(ring, item{input: w.newInput(), version: 1})
		w.lastEntry().single = true
	},
	"a plain HS256 request, with a replica's live token": func(w *world) { w.derive(hmacRing, "a token") },
	"a replica's exact form, with a root token":          func(w *world) { w.imitateReplica().sender = admin },
}

func (w *world) imitateReplica() *entry {
	e := w.signUndeclared(ring)
	e.head = audit.FormatHead(audit.Hash{1})
	return e
}

// slowOutcomes lists the misuses and thefts that are not an alarm at once.
var slowOutcomes = map[outcome][]string{
	// Until then, the replica's latest records may only be missing.
	afterRecord: {
		"a plain request, with a replica's live token",
	},
	// A late record, response or read could explain these.
	afterMinutes: {
		"a plain HS256 request, with a replica's live token",
		"a replica's exact form, with a new login",
		"a replica's exact form, with its live token",
		"arbitrary input recorded as a derivation",
		"canary that references the wrong record hash",
		"export, no response",
		"extra item in Signet's request",
		"input recorded for another key",
		"record removed",
		"recorded after signing",
		"recorded during an outage, signed later from another address",
		"recorded during an outage, signed later with stolen credentials",
		"refresh token secret derived with stolen credentials",
		"root token generated, no response",
		"signature covered by a forged outcome record",
		"signed again",
		"signed twice in one request",
		"signed with a different key version",
		"signed with a different key version, HS256",
		"token recorded in the chain for CLI commands",
		"undeclared",
		"undeclared, after a probe that Vault rejected",
		"undeclared, different parameters",
		"undeclared, HS256",
		"undeclared, HS256, no version",
		"undeclared, no parameters",
		"undeclared, no response",
		"undeclared, two in one request",
		"undeclared, with the jti of a recorded token",
		"undeclared, with the refresh token MAC key",
		"Vault's storage rolled back",
	},
	// These look the same as lines that Vault's log has lost.
	goesBlind: {
		"issued token missing from the audit log",
		"one item failed but was recorded as issued",
		"record modified within a batch",
		"rejected by Vault but recorded as issued",
	},
	// These need the earlier records.
	noAlarm: {
		"a user's session restored in Redis",
		"record removed, unrelated to any signature",
		"record with a newer format version",
		"second chain that impersonates a replica",
		"session restored, with a forged record",
		"sessions restored in Redis",
		"sessions restored, with forged revocations",
	},
}

func TestWatchOutcomeOfEachMisuse(t *testing.T) {
	events, want := maps.Clone(thefts), map[string]outcome{}
	for name, m := range misuses {
		events[name] = m.event
	}
	for name := range events {
		want[name] = atOnce
	}
	for o, names := range slowOutcomes {
		for _, name := range names {
			want[name] = o
		}
	}

	forEachForm(t, func(t *testing.T, form logForm) {
		got := map[string]outcome{}
		for name, event := range events {
			p := plant(form, event)
			got[name], _ = p.watch(t, p.event.To.Add(time.Second))
		}
		expect.Equal(t, "outcomes", got, want)
	})
}

// boundaries returns times that separate the event's lines: all of them in a soak run, and otherwise
// the middle one.
func (p *planted) boundaries() []time.Time {
	all := []time.Time{p.event.To}
	for _, s := range p.lines {
		if s.arrives.After(p.event.From) && s.arrives.Before(p.event.To) {
			all = append(all, s.arrives)
		}
	}
	slices.SortFunc(all, time.Time.Compare)
	all = slices.Compact(all)
	if realtest.Soak() {
		return all
	}
	return all[len(all)/2:][:1]
}

func TestLegitimateEventsRaiseNoAlarm(t *testing.T) {
	forEachForm(t, func(t *testing.T, form logForm) {
		for name, event := range legitimateEvents {
			p := plant(form, event)
			for _, boundary := range p.boundaries() {
				if got, alarms := p.watch(t, boundary); got != noAlarm || len(alarms) > 0 {
					t.Errorf("%s, with a round after %v: got %s, with %+v", name, boundary.Sub(p.event.From), got, alarms)
				}
			}
		}
	})
}

func TestResentPolicyOfEarlierRingsRaisesNoAlarm(t *testing.T) {
	w, h := newWorld(hashedLog), newAuditHost(t)
	h.round(w.now)
	w.initVault(es) // the configuration has gained a ring since
	written := w.takeLines("node")

	for range 2 {
		for _, s := range written {
			s.arrives = w.now
			h.pending = append(h.pending, s)
		}
		for range 8 {
			w.advance(roundInterval)
			w.readKey()
			h.pending = append(h.pending, w.takeLines("node")...)
			h.round(w.now)
		}
	}
	expect.Equal(t, "alarms", h.state.Alarms, nil)
}
