package reconcile_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"pgregory.net/rapid"

	"signet/audit"
	"signet/auditor/logscan"
	"signet/auditor/reconcile"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/vaultkeys"
	"signet/vaultkeys/mackeys"
	"signet/vaultkeys/vaultcheck"
)

// A history is a world with a random deployment, whose logs a random auditor reads.
type history struct {
	*world

	t   *rapid.T
	dir string

	rings      []vaultkeys.RingConfig
	replicas   []string
	oneAddress bool // all replicas are behind one gateway
	numLogins  int

	changesRelease bool // each restart may be an upgrade or a rollback

	devices string // a key of deviceLayouts
	access  string // one of accessStates
	limit   int64  // how many hashes Vault computes if access is vaultFails

	logFrom, recordsFrom time.Time // earlier lines are not provided
	since, until         time.Time

	rendered int       // number of entries in lines
	lines    []logLine // unsorted
	order    *rand.Rand
}

// deviceLayouts gives the index of each audit device's file.
var deviceLayouts = map[string][]int{"one device": {0}, "two devices in two files": {0, 1}, "two devices in one file": {0, 0}}

// The states of the auditor's access to Vault.
const (
	vaultWorks  = "Vault works"
	vaultFails  = "Vault fails"
	noToken     = "no Vault token"
	unknownSalt = "the salt is gone"
)

var accessStates = []string{vaultWorks, vaultWorks, vaultFails, noToken, unknownSalt}

func drawKey[V any](t *rapid.T, m map[string]V, label string) string {
	return rapid.SampledFrom(slices.Sorted(maps.Keys(m))).Draw(t, label)
}

// newHistory starts the replicas, lets them run, and chooses where the logs and the audit
// period begin. Whatever happens next is in the period.
func newHistory(t *rapid.T, dir string) *history {
	h := &history{
		world: newWorld(drawForm(t)), t: t, dir: dir,
		rings:      rapid.SampledFrom([][]vaultkeys.RingConfig{rings, rings[1:], rings[:1]}).Draw(t, "rings"),
		replicas:   []string{"r1", "r2"}[:rapid.IntRange(1, 2).Draw(t, "replicas")],
		oneAddress: rapid.Bool().Draw(t, "one address"),
		devices:    drawKey(t, deviceLayouts, "devices"),
		access:     rapid.SampledFrom(accessStates).Draw(t, "access"),
		limit:      rapid.Int64Range(0, 6).Draw(t, "hashes before Vault fails"),
		order:      rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "order of devices"), 0)),
	}
	h.logsHeads = rapid.Bool().Draw(t, "Vault logs X-Correlation-Id")
	h.changesRelease = rapid.Bool().Draw(t, "upgrades and rollbacks")
	h.oldRelease = map[string]bool{}
	h.logins = map[string]vaultlogtest.Identity{}
	for _, r := range h.replicas {
		h.restart(r)
	}
	h.run(5)

	var moments []time.Time
	for _, line := range h.render() {
		moments = append(moments, line.at)
	}
	for line := range strings.Lines(h.records()) {
		moments = append(moments, timeOf(line))
	}
	slices.SortFunc(moments, time.Time.Compare)
	moment := func() time.Time { return moments[len(moments)-1-h.index(len(moments))] }
	switch rapid.SampledFrom([]string{"complete", "together", "apart"}).Draw(t, "where the logs begin") {
	case "together":
		h.logFrom = moment()
		h.recordsFrom = h.logFrom
	case "apart":
		h.logFrom, h.recordsFrom = moment(), moment()
	}
	h.advance(time.Second)
	if rapid.Bool().Draw(t, "--since") {
		h.since = h.now
	}
	return h
}

func (h *history) index(n int) int { return rapid.IntRange(0, n-1).Draw(h.t, "index") }

func (h *history) anyRing() vaultkeys.RingConfig { return h.rings[h.index(len(h.rings))] }

// canHash reports whether Vault computes the hashes that the auditor needs, or at least tries.
func (h *history) canHash() bool { return h.access == vaultWorks || h.access == vaultFails }

func (h *history) restart(replica string) {
	h.oldRelease[replica] = h.changesRelease && rapid.Bool().Draw(h.t, "old release")
	if rapid.Bool().Draw(h.t, "records file") {
		h.start(replica)
	} else {
		h.startWithoutFile(replica)
	}
	h.renewLogin(replica)
}

// renewLogin gives a replica a new Vault token, with which it derives its secrets again.
func (h *history) renewLogin(replica string) {
	h.numLogins++
	login := vaultlogtest.Identity{Accessor: fmt.Sprint("token-", h.numLogins), Address: "10.0.1." + replica[1:]}
	if h.oneAddress {
		login.Address = "10.0.1.100"
	}
	h.logins[replica] = login
	if h.index(4) == 3 { // the first response is lost
		h.derive(macKey, mackeys.Label)
		h.lastEntry().sender, h.lastEntry().responded = login, rapid.Bool().Draw(h.t, "Vault survives")
	}
	h.deriveAs(replica, macKey, mackeys.Label)
}

func (h *history) deriveAs(replica, key, label string) {
	id := h.derive(key, label)
	h.lastEntry().sender = h.logins[replica]
	h.write(replica, audit.Record{Event: audit.EventDerived, Ring: key, KeyVersion: 1, RequestID: id})
}

func (h *history) probe() {
	r := h.anyRing()
	h.signOne(r.Name, item{input: vaultcheck.ProbeInput(r.Algorithm), reference: vaultcheck.ProbeReference, version: 1})
	h.lastEntry().sender = vaultlogtest.Identity{Accessor: "check"}
}

// run adds up to the given number of honest steps.
func (h *history) run(steps int) {
	for range rapid.IntRange(0, steps).Draw(h.t, "steps") {
		h.advance(time.Duration(rapid.IntRange(1, 5000).Draw(h.t, "ms")) * time.Millisecond)
		replica, r := h.replicas[h.index(len(h.replicas))], h.anyRing()

		switch rapid.SampledFrom([]string{
			"batch", "batch", "new Vault token", "batch", "restart", "rotation", "signet vault check", "signet keys list", "another key", "rejected signature",
		}).Draw(h.t, "step") {
		case "batch":
			h.issueRandomBatch(h.t, replica, r.Name, h.restart)
		case "new Vault token":
			h.renewLogin(replica)
		case "restart":
			h.restart(replica)
		case "rotation":
			h.version++
			h.request("update", "transit/keys/"+r.Name+"/rotate")
			if r.Name == hmacRing {
				h.deriveAs(replica, hmacRing, vaultkeys.KIDLabel)
			}
		case "signet vault check":
			h.probe()
		case "signet keys list":
			if r.Name == hmacRing {
				h.derive(hmacRing, vaultkeys.KIDLabel)
				h.lastEntry().sender = admin
			}
		case "another key":
			h.signUndeclaredBatch("billing", 2).sender = otherTeam
		case "rejected signature":
			h.signingRequest(r.Name).err = "permission denied"
		}
	}
}

// finish may end the audit period, lets the replicas run on, and has each of them anchor its
// records.
func (h *history) finish() {
	if rapid.Bool().Draw(h.t, "--until") {
		h.until = h.now
	}
	h.run(2)
	h.advance(11 * time.Second) // beyond the margin for requests in flight
	for _, replica := range h.replicas {
		h.issueCanary(replica, h.anyRing().Name)
	}
}

type logLine struct {
	at   time.Time
	file int
	text []byte
}

// render renders the entries that it has not rendered yet, and returns all lines. Vault writes
// to its devices in a different order each time.
func (h *history) render() []logLine {
	files := deviceLayouts[h.devices]
	salts := []string{ourSalt, otherSalt}
	if h.access == unknownSalt {
		salts[0] = "former salt"
	}
	for ; h.rendered < len(h.entries); h.rendered++ {
		for turn, device := range h.order.Perm(len(files)) {
			e := h.entries[h.rendered]
			e.time = e.time.Add(time.Duration(turn) * 100 * time.Nanosecond)
			at := e.time.Add(-time.Microsecond)
			for text := range bytes.Lines((&world{entries: []entry{e}}).logPart(salts[device], 0, 1)) {
				h.lines = append(h.lines, logLine{at: at, file: files[device], text: text})
				at = e.time
			}
		}
	}
	return h.lines
}

func timeOf(record string) time.Time {
	_, text, _ := strings.Cut(record, `"time":"`)
	text, _, _ = strings.Cut(text, `"`)
	return logscan.Text(text).Time()
}

func (h *history) reconcile() *reconcile.Result {
	cfg := newWorld(h.form).config()
	cfg.Keys, cfg.Spec.Rings = reconcile.KeysOf(h.rings, macKey, nil), h.rings
	cfg.Since, cfg.Until = h.since, h.until

	switch h.access {
	case vaultFails:
		cfg.Hasher = &exhaustedHasher{limit: h.limit}
	case noToken:
		cfg.Hasher = nil
	}

	files := make([][]byte, slices.Max(deviceLayouts[h.devices])+2) // the last holds the records
	for _, line := range slices.SortedStableFunc(slices.Values(h.render()), func(a, b logLine) int { return a.at.Compare(b.at) }) {
		if !line.at.Before(h.logFrom) {
			files[line.file] = append(files[line.file], line.text...)
		}
	}
	last := len(files) - 1
	for line := range strings.Lines(h.records()) {
		if !timeOf(line).Before(h.recordsFrom) {
			files[last] = append(files[last], line...)
		}
	}

	paths := make([]string, len(files))
	for i, text := range files {
		paths[i] = filepath.Join(h.dir, fmt.Sprint(i))
		if err := os.WriteFile(paths[i], text, 0o600); err != nil {
			h.t.Fatal(err)
		}
	}

	cfg.Log, cfg.Records = logscan.Source{Paths: paths[:last]}, logscan.Source{Paths: paths[last:]}
	result, err := reconcile.Run(context.Background(), cfg)
	if err != nil {
		h.t.Fatal(err)
	}
	return result
}

// editRecord changes a record without changing what it says about signatures.
func editRecord(line string) string {
	return strings.Replace(line, `"event":`, `"trace_id":"edited","event":`, 1)
}

// rewrite edits r1's record with the given index, and recomputes the hash chain.
func (w *world) rewrite(index int, edit func(line string) string) {
	hashOf := func(line string) string { return audit.Hash(sha256.Sum256([]byte(line))).String() }
	lines := w.chain("r1").Lines
	before := lines[index]
	lines[index] = edit(before)
	for i := index + 1; i < len(lines); i++ {
		before, lines[i] = lines[i], strings.Replace(lines[i], hashOf(before), hashOf(lines[i-1]), 1)
	}
}
