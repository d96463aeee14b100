package report

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"time"
	"unicode/utf8"

	"signet/admin/auditor/keychange"
	"signet/admin/auditor/logmerge"
	"signet/admin/auditor/logscan"
	"signet/admin/auditor/reconcile"
	"signet/admin/auditor/records"
	"signet/admin/auditor/vaultlog"
	"signet/audit"
	"signet/internal/grouped"
	"signet/vaultkeys/lifecycle"
)

// Config configures [New].
type Config struct {
	// Since and Until bound the counted interval, [Since, Until). A zero bound is open.
	Since, Until time.Time
	// Unit is the period length. The default is hours for up to three days, days for up to
	// 92 days, and weeks beyond that.
	Unit  Unit
	Rings []lifecycle.RingConfig // rings whose version ages are reported
	Keys  []reconcile.Key        // keys whose origins are reported
	Now   time.Time              // required
	// Shown is the number of top values listed per dimension. The default is 50.
	Shown    int
	Distinct int // values tracked separately per dimension; default 100,000
}

// A Collector aggregates issuance records and Vault requests, which it receives as a
// [reconcile.Listener]. The caller then adds key states and calls [Collector.Report]. A
// Collector is not safe for concurrent use.
//
// Counts are grouped in dimensions, such as tokens by client, and then by value and period.
type Collector struct {
	cfg   Config
	notes []string

	dimensions map[string]*dimension
	unit       Unit         // grows with span unless Config.Unit is set
	span       logscan.Span // of everything counted
	events     Events       // excluding logouts
	logouts    Events
	revoked    revocations

	// From the issuance records.
	open          records.Batches[[]audit.Record] // intent records awaiting an outcome
	orphanBatches int                             // batches with an outcome but no intent record
	replicas      map[string]*Replica
	breaks        Breaks
	lastSigned    map[version]time.Time // issued tokens only

	// From Vault and its audit log.
	keys     map[string]*key
	changes  Changes
	vaultLog logscan.Span // zero if nothing was read
}

// New returns an empty Collector.
func New(cfg Config) *Collector {
	cfg.Shown = cmp.Or(cfg.Shown, 50)
	cfg.Distinct = cmp.Or(cfg.Distinct, 100_000)
	c := &Collector{
		cfg: cfg, unit: cmp.Or(cfg.Unit, Hour), dimensions: map[string]*dimension{}, replicas: map[string]*Replica{},
		keys: map[string]*key{}, lastSigned: map[version]time.Time{},
		revoked: revocations{inVaultLog: map[version]RevokedKey{}, versions: map[version]versionRecords{}},
	}
	if cfg.Unit == "" && !cfg.Since.IsZero() && !cfg.Until.IsZero() {
		c.unit = unitFor(cfg.Until.Sub(cfg.Since))
	}
	return c
}

// Reset discards everything that was added.
func (c *Collector) Reset() { *c = *New(c.cfg) }

// Observe adds an issuance record or a Vault request that changes a key in Signet's mount.
func (c *Collector) Observe(in *logmerge.Reader) {
	r := in.Record()
	if r == nil {
		request := in.Request()
		// Skip copies from a second audit device. Mount is empty for Signet's own mount.
		change, isKeyChange := keychange.FromEntry(request)
		if isKeyChange && !request.Duplicate && request.Mount == "" {
			c.KeyRequest(&change)
		}
		return
	}
	full, err := r.Full()
	if err != nil {
		c.Problem(records.Problem{Replica: string(r.Replica), Location: r.Location, Description: err.Error()})
		return
	}
	c.Record(&full, r.Chain)
}

// Finish adds the totals that are available once both logs have been read.
func (c *Collector) Finish(log *vaultlog.Stats, summary *records.Summary) {
	c.notes = append(c.notes, summary.Notes...)
	c.vaultLog = logscan.Span{From: log.From.UTC(), To: log.To.UTC()}
	if log.Problems > 0 {
		c.Note("%s of Vault's audit log could not be read, so key changes may be missing from this report; see %s", grouped.Plural(log.Problems, "line", "lines"), log.FirstProblems[0])
	}
}

// Note adds a note to the report.
func (c *Collector) Note(format string, args ...any) {
	c.notes = append(c.notes, fmt.Sprintf(format, args...))
}

func (c *Collector) inPeriod(t time.Time) bool {
	return !t.Before(c.cfg.Since) && (c.cfg.Until.IsZero() || t.Before(c.cfg.Until))
}

// none is the value counted for a missing member.
const none = "(none)"

func (c *Collector) count(name, value string, at time.Time, n uint64) {
	c.span.Widen(at)
	if c.cfg.Unit == "" {
		c.adjustUnit()
	}
	d := c.dimensions[name]
	if d == nil {
		d = &dimension{distinct: c.cfg.Distinct, values: map[string]series{}, untracked: series{}}
		c.dimensions[name] = d
	}
	d.add(truncate(cmp.Or(value, none)), c.unit.Floor(at).Unix(), n)
}

// adjustUnit switches to a longer unit once the span outgrows the current one. No precision
// is lost, because each unit is a whole multiple of the previous one.
func (c *Collector) adjustUnit() {
	want := unitFor(c.span.To.Sub(c.span.From))
	if want.Length() <= c.unit.Length() {
		return
	}
	for _, d := range c.dimensions {
		d.fold(want)
	}
	c.unit = want
}

// Unit is the length of a reporting period. Periods are aligned to UTC.
type Unit string

// Period units. Weeks start on Monday.
const (
	Hour Unit = "hour"
	Day  Unit = "day"
	Week Unit = "week"
)

var lengths = map[Unit]time.Duration{Hour: time.Hour, Day: 24 * time.Hour, Week: 7 * 24 * time.Hour}

// Length returns the duration of u, or 0 if u is invalid.
func (u Unit) Length() time.Duration { return lengths[u] }

func unitFor(span time.Duration) Unit {
	switch {
	case span <= 72*time.Hour:
		return Hour
	case span <= 92*24*time.Hour:
		return Day
	}
	return Week
}

// Floor returns the start of the period containing t. Weeks start on Monday because Truncate
// counts from the zero time, a Monday.
func (u Unit) Floor(t time.Time) time.Time { return t.UTC().Truncate(u.Length()) }

// A series maps each period's start, in Unix seconds, to a count.
type series map[int64]uint64

func (s series) total() (n uint64) {
	for _, count := range s {
		n += count
	}
	return n
}

func (s series) fold(to Unit) series {
	out := series{}
	for period, n := range s {
		out[to.Floor(time.Unix(period, 0)).Unix()] += n
	}
	return out
}

func (s series) periods() []Count {
	out := make([]Count, 0, len(s))
	for _, period := range slices.Sorted(maps.Keys(s)) {
		out = append(out, Count{Start: time.Unix(period, 0).UTC(), Count: s[period]})
	}
	return out
}

// A dimension counts by value and period. Callers can send any number of client IDs, so
// its size is bounded; the overflow is counted in untracked, by period only.
type dimension struct {
	distinct  int
	values    map[string]series
	cells     int // total entries across values
	untracked series
}

const maxCells = 1 << 20

func (d *dimension) add(value string, period int64, n uint64) {
	s := d.values[value]
	if _, exists := s[period]; exists {
		s[period] += n
		return
	}
	isNew := s == nil
	if d.cells >= maxCells || isNew && len(d.values) >= d.distinct {
		d.untracked[period] += n
		return
	}
	if isNew {
		s = series{}
		d.values[value] = s
	}
	s[period] = n
	d.cells++
}

func (d *dimension) fold(to Unit) {
	d.cells = 0
	for value, s := range d.values {
		d.values[value] = s.fold(to)
		d.cells += len(d.values[value])
	}
	d.untracked = d.untracked.fold(to)
}

const maxValueLen = 200

// truncate truncates a long value, such as an attacker-supplied client ID. A hash keeps
// values with a common prefix distinct.
func truncate(value string) string {
	if len(value) <= maxValueLen {
		return value
	}
	cut := maxValueLen
	// Cut at a rune boundary. The second condition handles invalid UTF-8.
	for !utf8.RuneStart(value[cut]) && cut > maxValueLen-utf8.UTFMax {
		cut--
	}
	hash := sha256.Sum256([]byte(value))
	return fmt.Sprintf("%s… (%d bytes, SHA-256 %s…)", value[:cut], len(value), hex.EncodeToString(hash[:6]))
}
