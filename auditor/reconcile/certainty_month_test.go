package reconcile_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/ledger"
	"signet/auditor/logscan"
	"signet/auditor/reconcile"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/auditor/watch"
	"signet/testutil/realtest"
	"signet/vaultkeys"
	"signet/vaultkeys/mackeys"
	"signet/vaultkeys/vaultcheck"
	"signet/vaultkeys/vaultspec"
)

const wholeDay = 24 * time.Hour

// In an honest month, the watch raises no misuse alarm that the nightly job does not also report. It
// raises nothing else unless lines are more than three minutes late, and then only until they arrive.
//
// Only a soak run replays the month. Other runs replay some hours around a midnight.
func TestHonestMonth(t *testing.T) {
	forEachForm(t, func(t *testing.T, form logForm) {
		length := 150 * time.Minute
		switch {
		case !realtest.Soak():
		case form == unhashedLog:
			length = 30 * wholeDay
		default:
			length = wholeDay
		}
		seeds := map[logForm]uint64{unhashedLog: 1, hashedLog: 2}
		newMonth(t, form, seeds[form]).run(length)
	})
}

// A month simulates an honest deployment, its shippers, the watch and the nightly job.
type month struct {
	*world
	*auditHost

	random *rand.Rand
	tasks  []task    // by time
	end    time.Time // no later incident begins

	// Signet.
	slots     [3]*process // nil while an incident has the replica
	processes int
	rings     []vaultkeys.RingConfig // the auditor's
	loaded    []vaultkeys.RingConfig // those of a replica that starts now; it signs with the first

	// Vault.
	keys         map[string]*keyVersions
	node         int // the active one
	stalledUntil time.Time
	queued       []func() // the requests that a stalled node will still serve

	// The shippers.
	delays  []delay
	sent    map[string][]shipment // each source's latest lines
	overdue []logscan.Span        // when lines that are late may raise something

	watchDownUntil time.Time
	misuse         map[string]time.Time // the alarms that the nightly job has yet to confirm
	counts         map[string]int
}

// Some keys of month.counts.
const (
	blindRounds       = "rounds that were blind"
	unexplainedRounds = "rounds with an unexplained request"
	misuseAlarms      = "misuse alarms"
	unshippedUpgrades = "upgrades with late records"
)

type task struct {
	at  time.Time
	run func()
}

type keyVersions struct{ latest, signing int }

// A process is one run of a replica.
type process struct {
	name    string
	pod     bool
	address string
	rings   []vaultkeys.RingConfig
	dead    bool
}

// A delay holds back the lines that some sources write in a span.
type delay struct {
	prefix  string
	written logscan.Span
	arrives time.Time
}

func newMonth(t *testing.T, form logForm, seed uint64) *month {
	t.Helper()
	m := &month{
		world:     newWorld(form),
		auditHost: newAuditHost(t),
		random:    rand.New(rand.NewPCG(seed, 0)),
		loaded:    []vaultkeys.RingConfig{es},
		keys:      map[string]*keyVersions{ring: {1, 1}, hmacRing: {1, 1}},
		sent:      map[string][]shipment{},
		misuse:    map[string]time.Time{},
		counts:    map[string]int{},
	}
	m.now = time.Date(2026, 11, 27, 22, 30, 0, 0, time.UTC)
	m.logins = map[string]vaultlogtest.Identity{}
	m.configureAuditor(es)
	return m
}

func (m *month) run(length time.Duration) {
	m.end = m.now.Add(length)
	for i := range m.slots {
		m.slots[i] = m.startReplica(&process{name: fmt.Sprint("host", i), pod: i > 0, address: fmt.Sprint("10.0.0.", i)})
	}
	m.after(0, m.watchRound)
	m.after(time.Minute, func() { m.beginIncidents(nil) })
	m.changeAlgorithm(length / 8)

	day := m.now.Truncate(wholeDay)
	for !m.t.Failed() && (m.now.Before(m.end.Add(promised)) || m.isExcused()) {
		next := m.tasks[0]
		m.tasks = m.tasks[1:]
		m.now = slices.MaxFunc([]time.Time{m.now, next.at}, time.Time.Compare)
		next.run()
		m.ship(m.node)

		if m.now.Sub(day) > wholeDay+watch.Reach {
			m.reconcileDay(day)
			day = day.Add(wholeDay)
		}
	}

	m.receive(m.now.Add(tolerated))
	for ; !m.t.Failed() && day.Before(m.now); day = day.Add(wholeDay) {
		m.reconcileDay(day)
	}
	for _, name := range []string{blindRounds, unexplainedRounds, misuseAlarms} {
		if m.counts[name] == 0 && !m.t.Failed() {
			m.t.Errorf("the simulation had no %s", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(m.counts)) {
		m.t.Logf("%7d %s", m.counts[name], name)
	}
}

func (m *month) after(d time.Duration, run func()) {
	at := m.now.Add(d)
	i, _ := slices.BinarySearchFunc(m.tasks, at.Add(1), func(t task, at time.Time) int { return t.at.Compare(at) })
	m.tasks = slices.Insert(m.tasks, i, task{at: at, run: run})
}

func (m *month) upTo(d time.Duration) time.Duration { return time.Duration(m.random.Int64N(int64(d))) }

func (m *month) oneIn(n int) bool { return m.random.IntN(n) == 0 }

// The watch and the nightly job.

func (m *month) configureAuditor(rings ...vaultkeys.RingConfig) {
	m.rings = rings
	m.auditHost.config.Keys, m.auditHost.config.Spec = reconcile.KeysOf(rings, macKey, nil), vaultspec.Spec{Rings: rings}
}

func (m *month) isExcused() bool {
	m.overdue = slices.DeleteFunc(m.overdue, func(s logscan.Span) bool { return m.now.After(s.To) })
	return slices.ContainsFunc(m.overdue, func(s logscan.Span) bool { return m.now.After(s.From) })
}

func (m *month) watchRound() {
	m.after(roundInterval, m.watchRound)
	if m.now.Before(m.watchDownUntil) {
		return
	}

	// `signet audit status` may also run just before a round.
	blind := m.state.IsBlind(m.now) && !m.state.Heard.IsZero()
	m.auditHost.config.Hasher = &m.hasher
	if m.isStalled() {
		m.auditHost.config.Hasher = brokenHasher{}
	}
	m.round(m.now)
	m.counts["rounds"]++

	excused, wasDown := m.isExcused(), m.now.Sub(m.watchDownUntil) < tolerated+2*roundInterval
	if excused {
		m.counts["rounds with overdue lines"]++
	}
	if blind || (m.state.IsBlind(m.now) && !m.state.Heard.IsZero()) {
		m.counts[blindRounds]++
		if !excused && !wasDown {
			m.t.Errorf("%v: blind since %v, with %+v", m.now, m.state.WatchedUntil(), m.state.Alarms)
		}
	}
	m.respond(excused)
	if !m.isStalled() {
		m.sendWatchRequest()
	}
}

// respond accepts the misuse alarms, and fails the test for any other alarm, unless it is excused.
func (m *month) respond(excused bool) {
	unexplained := false
	for _, a := range m.state.Paging() {
		if a.Level == reconcile.Proven {
			m.counts[misuseAlarms]++
			m.misuse[a.ID] = a.Time
			m.check(m.state.End(m.dir, []watch.Alarm{a}, reconcile.Acceptance{}, m.now))
			m.check(m.state.LoadEnded(m.dir))
			continue
		}
		unexplained = true
		if !excused {
			m.t.Errorf("%v: false alarm: %+v", m.now, a)
		}
	}
	if unexplained {
		m.counts[unexplainedRounds]++
	}
}

func (m *month) reconcileDay(day time.Time) {
	c := m.configAt(day.Add(wholeDay), 3)
	c.Now, c.Since, c.Until, c.Hasher = m.now, day, day.Add(wholeDay), &m.hasher
	result, err := reconcile.Run(m.t.Context(), c)
	m.check(err)
	m.counts["signatures"] += result.Summary.Signatures

	for i := range result.Findings {
		f := &result.Findings[i]
		if _, raised := m.misuse[f.RequestID]; f.Kind.IndicatesMisuse() && !raised {
			m.counts["misuse that only the nightly job found"]++
		}
		delete(m.misuse, f.RequestID)
	}
	for id, at := range m.misuse {
		if at.Before(c.Until) {
			m.t.Errorf("the nightly job does not confirm the misuse alarm %s of %v", id, at)
		}
	}

	before := len(m.state.Alarms)
	m.state.Release(nil, []*ledger.Day{{From: day, State: ledger.Clean}})
	m.counts["alarms that a closed day released"] += before - len(m.state.Alarms)
	m.check(os.RemoveAll(filepath.Join(m.dir, day.Add(-wholeDay).Format(time.DateOnly))))
}

func (m *month) restartWatch() {
	m.check(m.state.Save(m.dir))
	var err error
	m.state, err = watch.Load(m.dir)
	m.check(err)
	if m.oneIn(3) {
		m.watchDownUntil = m.now.Add(m.upTo(10 * time.Minute))
	}
}

// The shippers.

// ship sends the new lines. Those in Vault's log come from the given node.
func (m *month) ship(node int) {
	const kept = 300
	m.delays = slices.DeleteFunc(m.delays, func(d delay) bool { return m.now.After(d.arrives) })
	for _, s := range m.takeLines(fmt.Sprint("node", node%3)) {
		written := s.arrives
		for _, d := range m.delays {
			if strings.HasPrefix(s.source, d.prefix) && !written.Before(d.written.From) && written.Before(d.written.To) && d.arrives.After(s.arrives) {
				s.arrives = d.arrives
			}
		}
		m.pending = append(m.pending, s)
		sent := append(m.sent[s.source], s)
		m.sent[s.source] = sent[max(0, len(sent)-kept):]
	}
}

func (m *month) anySource() string {
	sources := []string{"", "vault/", "records/", fmt.Sprint("vault/node", m.node%3)}
	for _, p := range m.slots {
		if p != nil {
			sources = append(sources, "records/"+p.name)
		}
	}
	return sources[m.random.IntN(len(sources))]
}

// delayLines either pauses shippers, or has them retry a chunk while later lines arrive.
func (m *month) delayLines(length time.Duration) {
	affected := length
	if m.oneIn(2) {
		affected = m.upTo(min(length, time.Minute))
	}
	m.hold(m.anySource(), affected, length)
}

// hold makes the lines that some sources write from now until affected has passed arrive after length.
func (m *month) hold(prefix string, affected, length time.Duration) {
	d := delay{prefix: prefix, written: logscan.Span{From: m.now, To: m.now.Add(affected)}, arrives: m.now.Add(length)}
	m.delays = append(m.delays, d)

	if length > tolerated {
		pause := length/8 + 2*roundInterval // between two evaluations of an alarm of that age
		m.overdue = append(m.overdue, logscan.Span{From: m.now.Add(tolerated), To: d.arrives.Add(pause)})
	}
}

func (m *month) delayLinesLong() {
	limit := 10 * time.Minute
	if m.counts["rounds"] > int(wholeDay/roundInterval) && m.oneIn(20) {
		limit = watch.Reach * 3 / 4
	}
	m.delayLines(tolerated + m.upTo(limit))
}

func (m *month) resendLines() {
	prefix := m.anySource()
	for _, source := range slices.Sorted(maps.Keys(m.sent)) {
		if sent := m.sent[source]; strings.HasPrefix(source, prefix) {
			for _, s := range sent[m.random.IntN(len(sent)):] {
				if s.arrives.Before(m.now) && m.now.Sub(s.arrives) < time.Hour {
					s.arrives = m.now
					m.pending = append(m.pending, s)
				}
			}
		}
	}
}

// The replicas.

// startReplica starts a process in place of previous. A pod gets a new name and address.
func (m *month) startReplica(previous *process) *process {
	m.processes++
	p := &process{name: previous.name, pod: previous.pod, address: previous.address, rings: m.loaded}
	if p.pod {
		p.name, p.address = fmt.Sprintf("pod%05d", m.processes), fmt.Sprint("10.0.1.", m.processes%250)
	}

	m.start(p.name)
	m.whenServed(p, func() {
		m.logInAgain(p)
		m.readKeys(p)
		m.deriveFor(p, macKey, mackeys.Label)
		if slices.Contains(p.rings, hs) {
			m.deriveFor(p, hmacRing, vaultkeys.KIDLabel)
		}
		m.repeat(p, m.upTo(2*time.Second), func() time.Duration {
			for _, r := range p.rings {
				m.submit(p, m.newCanary(r.Name))
			}
			return 45 * time.Second
		})
		m.repeat(p, 2*time.Second+m.upTo(time.Minute), func() time.Duration {
			m.submit(p, m.newTokens(p)...)
			return m.upTo(3 * time.Minute)
		})
		m.repeat(p, time.Minute, func() time.Duration {
			m.readKeys(p)
			return time.Minute
		})
	})
	return p
}

// repeat runs f after d, and again after each pause that it returns, until p ends.
func (m *month) repeat(p *process, d time.Duration, f func() time.Duration) {
	m.after(d, func() {
		if !p.dead {
			m.repeat(p, f(), f)
		}
	})
}

// whenServed runs f once Vault responds, unless p has ended by then.
func (m *month) whenServed(p *process, f func()) {
	switch {
	case p.dead:
	case m.isStalled():
		m.after(m.stalledUntil.Sub(m.now)+m.upTo(time.Second), func() { m.whenServed(p, f) })
	default:
		f()
	}
}

func (m *month) logInAgain(p *process) {
	login := vaultlogtest.Identity{Accessor: fmt.Sprint(m.random.Uint64()), Address: p.address}
	if !p.pod {
		login.SecretID, login.Host = "2026-11-01T00:00:00Z", p.name
	}
	m.logins[p.name] = login
	m.logIn("auth/approle/login", login)
}

func (m *month) deriveFor(p *process, key, label string) {
	m.write(p.name, audit.Record{Event: audit.EventDeriving, Ring: key, KeyVersion: 1})
	id := m.derive(key, label)
	m.lastEntry().sender = m.logins[p.name]
	m.write(p.name, audit.Record{Event: audit.EventDerived, Ring: key, KeyVersion: 1, RequestID: id})
}

func (m *month) readKeys(p *process) {
	for _, r := range p.rings {
		if !m.isStalled() {
			m.keyRequest("read", r.Name, "", m.logins[p.name], *m.keys[r.Name])
		}
	}
}

func (m *month) newTokens(p *process) []audit.Record {
	items := make([]audit.Record, 1+m.random.IntN(3))
	for i := range items {
		items[i] = m.newToken(p.rings[0].Name)
	}
	return items
}

func (m *month) intend(p *process, items []audit.Record) *batch {
	for i := range items {
		items[i].KeyVersion = m.keys[items[i].Ring].signing
	}
	return m.recordIntents(p.name, items...)
}

// submit has Vault sign the items. While Vault stalls, the request times out and is retried.
func (m *month) submit(p *process, items ...audit.Record) {
	b := m.intend(p, items)
	if !m.isStalled() {
		m.sign(b)
		m.recordOutcome(b, audit.OutcomeIssued)
		return
	}

	if login := m.logins[p.name]; m.oneIn(2) {
		m.queued = append(m.queued, func() { m.sign(b).sender = login })
	}
	m.timeOut(p, b, items)
}

func (m *month) timeOut(p *process, b *batch, items []audit.Record) {
	m.after(5*time.Second, func() {
		if p.dead {
			return
		}
		m.recordOutcome(b, audit.OutcomeUnknown)
		if m.oneIn(2) {
			m.submit(p, items...)
		}
	})
}

func (m *month) stopReplica(p *process) {
	m.write(p.name, audit.Record{Event: audit.EventStop})
	m.endProcess(p)
}

// killReplica kills p between batches, before it sends a request, or before it records the outcome.
func (m *month) killReplica(p *process) {
	if login := m.logins[p.name]; login.Accessor != "" && !m.isStalled() && !m.oneIn(3) {
		if b := m.intend(p, m.newTokens(p)); m.oneIn(2) {
			m.sign(b)
		}
	}
	m.endProcess(p)
}

func (m *month) endProcess(p *process) {
	p.dead = true
	m.ship(m.node)
	delete(m.logins, p.name)
	if p.pod {
		delete(m.chains, p.name)
		m.after(time.Hour, func() { delete(m.sent, "records/"+p.name) })
	}
}

// replace ends the process in a slot, and starts another after a pause.
func (m *month) replace(slot int, end func(*process), pause time.Duration) {
	p := m.slots[slot]
	if p == nil {
		return
	}
	end(p)
	m.slots[slot] = nil
	m.after(pause, func() { m.slots[slot] = m.startReplica(p) })
}

func (m *month) anySlot() int { return m.random.IntN(len(m.slots)) }

func (m *month) upgrade() {
	for slot := range m.slots {
		m.after(time.Duration(slot)*20*time.Second, func() { m.replace(slot, m.stopReplica, m.upTo(10*time.Second)) })
	}
}

// upgradeUnshipped starts replicas whose first records are late, so that they look like attackers.
func (m *month) upgradeUnshipped() {
	length := tolerated
	if m.counts[unshippedUpgrades]%2 == 0 {
		length = 2 * tolerated
	}
	m.hold("records/", length, length)
	m.upgrade()
}

// Vault and its operators.

func (m *month) isStalled() bool { return m.now.Before(m.stalledUntil) }

// failOver kills or freezes the active node during a request. A frozen node serves what it has
// received when it wakes.
func (m *month) failOver() {
	if p := m.slots[m.anySlot()]; p != nil && m.logins[p.name].Accessor != "" {
		items := m.newTokens(p)
		b := m.intend(p, items)
		m.sign(b).responded = m.oneIn(2)
		m.timeOut(p, b, items)
	}
	m.ship(m.node)

	former, stall, frozen := m.node, m.upTo(45*time.Second), m.oneIn(2)
	m.node, m.stalledUntil = m.node+1, m.now.Add(stall)
	m.after(stall, func() {
		for _, serve := range m.queued {
			if frozen {
				serve()
			}
		}
		m.queued = nil
		m.ship(former)
	})
}

func (m *month) keyRequest(operation, key, suffix string, sender vaultlogtest.Identity, v keyVersions) *entry {
	e := m.request(operation, "transit/keys/"+key+suffix)
	e.sender = sender
	e.response = fmt.Appendf(nil, `{"name":"hmac-sha256:x","latest_version":%d,"min_decryption_version":1,"min_encryption_version":%d,"deletion_allowed":false}`, v.latest, v.signing)
	return e
}

// rotate adds a key version, which a standby does not show at first, and later activates it.
func (m *month) rotate() {
	keeper := vaultlogtest.Identity{Accessor: "keeper", Role: "signet-keeper", Address: "10.0.9.2", Policies: []string{"signet-keeper"}}
	key := m.loaded[0].Name
	v := m.keys[key]
	stale := *v
	v.latest++
	m.keyRequest("update", key, "/rotate", keeper, *v)
	m.ship(m.node)
	m.keyRequest("read", key, "", keeper, stale)
	m.ship(m.node + 1)

	m.after(m.upTo(2*time.Second), func() { m.keyRequest("read", key, "", keeper, *v) })
	m.after(2*time.Minute, func() {
		v.signing = v.latest
		m.keyRequest("update", key, "/config", keeper, *v).data = hashedJSON(map[string]any{"min_encryption_version": v.signing})
	})
}

func (m *month) runVaultInit() {
	m.initVault(m.rings...)
	for _, r := range vaultspec.Roles(vaultspec.Spec{}) {
		m.requestWith("update", "auth/approle/role/"+r.Name, r.Body).sender = admin
	}
	m.requestWith("update", "sys/mounts/transit/tune", map[string]any{"audit_non_hmac_request_keys": vaultspec.UnhashedRequestKeys}).sender = admin
}

// runVaultCheck runs the command on a replica's host, with its credentials.
func (m *month) runVaultCheck() {
	p := m.slots[m.anySlot()]
	if p == nil {
		return
	}
	login := m.logins[p.name]
	login.Accessor, login.Address = fmt.Sprint(m.random.Uint64()), p.address
	m.logIn("auth/approle/login", login)
	for _, r := range p.rings {
		m.signOne(r.Name, item{input: vaultcheck.ProbeInput(r.Algorithm), reference: vaultcheck.ProbeReference, version: m.keys[r.Name].signing})
		m.lastEntry().sender = login
		e := m.signUndeclared(r.Name)
		e.sender, e.err = login, "permission denied"
	}
}

// changeAlgorithm follows the manual's steps, with the given pause between them.
func (m *month) changeAlgorithm(pause time.Duration) {
	deploy := func(rings ...vaultkeys.RingConfig) {
		m.loaded = rings
		m.upgrade()
	}
	m.after(pause, func() {
		m.configureAuditor(hs, es)
		m.keyRequest("update", hmacRing, "", admin, *m.keys[hmacRing])
		m.runVaultInit()
		deploy(es, hs) // the old ring stays the default for publish_delay
	})
	m.after(3*pause, func() { deploy(hs, es) })
	m.after(6*pause, func() { deploy(hs) })
	m.after(6*pause+time.Minute, func() { // the watch still reads the old ring's last requests
		m.configureAuditor(hs)
		m.runVaultInit()
		m.deleteKey(ring)
	})
}

// incidents lists what can happen at any time.
var incidents = map[string]func(*month){
	"restarts":         func(m *month) { m.replace(m.anySlot(), m.stopReplica, m.upTo(time.Minute)) },
	"kills":            func(m *month) { m.replace(m.anySlot(), m.killReplica, m.upTo(5*time.Minute)) },
	"rolling upgrades": (*month).upgrade,
	unshippedUpgrades:  (*month).upgradeUnshipped,
	"times without a replica": func(m *month) {
		pause := m.upTo(8 * time.Minute)
		for slot := range m.slots {
			m.replace(slot, m.stopReplica, pause)
		}
	},
	"logins": func(m *month) {
		if p := m.slots[m.anySlot()]; p != nil && m.logins[p.name].Accessor != "" {
			m.logInAgain(p)
		}
	},
	"restarts of the watch": (*month).restartWatch,
	"rotations":             (*month).rotate,
	"runs of vault init":    (*month).runVaultInit,
	"runs of vault check":   (*month).runVaultCheck,
	"failovers":             (*month).failOver,
	"mounts moved by another team": func(m *month) { // the nightly job reports each
		m.requestWith("update", "sys/remount", map[string]any{"from": "kv", "to": "old"}).sender = otherTeam
	},
	"resent lines":                      (*month).resendLines,
	"delays of up to three minutes":     func(m *month) { m.delayLines(m.upTo(tolerated)) },
	"delays of three minutes":           func(m *month) { m.delayLines(tolerated) },
	"delays of more than three minutes": (*month).delayLinesLong,
}

// beginIncidents begins one every few minutes, so that many overlap. It draws each name once before
// it repeats any.
func (m *month) beginIncidents(names []string) {
	if len(names) == 0 {
		names = slices.Sorted(maps.Keys(incidents))
		m.random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	}
	if !m.isStalled() && m.now.Before(m.end) {
		m.counts[names[0]]++
		incidents[names[0]](m)
		names = names[1:]
	}
	m.after(m.upTo(m.upTo(12*time.Minute)+1), func() { m.beginIncidents(names) })
}
