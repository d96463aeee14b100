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
	"signet/vaultkeys/lifecycle"
)

// Config configures [New].
type Config struct {
	// Only what happened from Since on and before Until is counted. Zero = no limit.
	Since, Until time.Time
	// Unit is the length of the periods. "" = hours for up to three days, days for up to 92 days,
	// else weeks.
	Unit  Unit
	Rings []lifecycle.RingConfig // whose versions' ages are reported
	Keys  []reconcile.Key        // whose origins are reported
	Now   time.Time              // required
	// Shown is how many values of a dimension are listed, the largest first. 0 = 50.
	Shown    int
	Distinct int // how many values of a dimension are counted separately; 0 = 100,000
}

// Collector counts issuance records and requests to Vault. It gets them as a [reconcile.Listener]. Then the caller adds
// what Vault says of the keys, and calls [Collector.Report]. A Collector must not be used by several goroutines at once.
//
// What it counts are dimensions, such as tokens by client. A dimension has a count for each value, such as a client id,
// and for each period, such as an hour.
type Collector struct {
	cfg   Config
	notes []string

	dimensions map[string]*dimension
	unit       Unit         // of the periods; it grows with span, unless Config.Unit is set
	span       logscan.Span // from the first to the last thing that was counted
	events     Events       // without logouts
	logouts    Events

	// The issuance records.
	open       records.Batches[[]audit.Record] // the declarations without an outcome so far
	undeclared int                             // batches with an outcome, and no declaration
	replicas   map[string]*Replica
	breaks     Breaks
	lastSigned map[version]time.Time // of tokens that were issued

	// Vault's log and Vault's answers.
	keys     map[string]*key
	changes  Changes
	vaultLog logscan.Span // zero if nothing was read
}

// New returns a Collector that has counted nothing.
func New(cfg Config) *Collector {
	cfg.Shown = cmp.Or(cfg.Shown, 50)
	cfg.Distinct = cmp.Or(cfg.Distinct, 100_000)
	c := &Collector{
		cfg: cfg, unit: cmp.Or(cfg.Unit, Hour), dimensions: map[string]*dimension{}, replicas: map[string]*Replica{},
		keys: map[string]*key{}, lastSigned: map[version]time.Time{},
	}
	if cfg.Unit == "" && !cfg.Since.IsZero() && !cfg.Until.IsZero() {
		c.unit = unitFor(cfg.Until.Sub(cfg.Since))
	}
	return c
}

// Reset forgets all that was added.
func (c *Collector) Reset() { *c = *New(c.cfg) }

// Observe adds an issuance record, or a request to Vault that changes a key under Signet's mount.
func (c *Collector) Observe(f *logmerge.Reader) {
	r := f.Record()
	if r == nil {
		request := f.Request()
		// Two audit devices log a request twice. Mount is empty for Signet's own.
		change, isKeyChange := keychange.FromEntry(request)
		if isKeyChange && !request.Duplicate && request.Mount == "" {
			c.KeyRequest(&change)
		}
		return
	}
	full, err := r.Full()
	if err != nil {
		c.Problem(records.Problem{Replica: string(r.Replica), Place: r.Place, What: err.Error()})
		return
	}
	c.Record(&full, r.Chain)
}

// Finish adds what is known only after both logs were read.
func (c *Collector) Finish(log *vaultlog.Stats, read *records.Summary) {
	c.notes = append(c.notes, read.Notes...)
	c.vaultLog = logscan.Span{From: log.From.UTC(), To: log.To.UTC()}
	if log.Problems > 0 {
		c.Note("%d lines of Vault's audit log could not be read, so changes of keys may be missing here; the first: %s", log.Problems, log.FirstProblems[0])
	}
}

// Note adds a sentence to the notes of the report.
func (c *Collector) Note(format string, args ...any) {
	c.notes = append(c.notes, fmt.Sprintf(format, args...))
}

func (c *Collector) isCounted(t time.Time) bool {
	return !t.Before(c.cfg.Since) && (c.cfg.Until.IsZero() || t.Before(c.cfg.Until))
}

// none stands for a member that a record does not have.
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
	d.add(bounded(cmp.Or(value, none)), c.unit.Floor(at).Unix(), n)
}

// adjustUnit changes to a longer unit if the span has become too long for the current one. That is exact, because a day
// is made up of whole hours, and a week of whole days.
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

// Unit is the length of the periods, in UTC.
type Unit string

// The units. A week begins on Monday.
const (
	Hour Unit = "hour"
	Day  Unit = "day"
	Week Unit = "week"
)

var lengths = map[Unit]time.Duration{Hour: time.Hour, Day: 24 * time.Hour, Week: 7 * 24 * time.Hour}

// Length returns the length of a period; 0 if u is not one of the units.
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

// Floor returns the start of the period that t is in. Weeks begin on Monday, because Truncate
// counts from the zero time, which is a Monday.
func (u Unit) Floor(t time.Time) time.Time { return t.UTC().Truncate(u.Length()) }

// series has a count for each period, by its start in seconds since 1970.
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

// dimension has a count for each value and period. Its memory is bounded, because callers can send any number of
// different client ids: further counts are added up in untracked, by period only.
type dimension struct {
	distinct  int
	values    map[string]series
	cells     int // counts in values
	untracked series
}

const cellsMax = 1 << 20

func (d *dimension) add(value string, period int64, n uint64) {
	s := d.values[value]
	if _, exists := s[period]; exists {
		s[period] += n
		return
	}
	isNew := s == nil
	if d.cells >= cellsMax || isNew && len(d.values) >= d.distinct {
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

const valueMax = 200

// bounded cuts a long value, because anybody can send a client id of any length. A hash keeps values with the same
// beginning apart.
func bounded(value string) string {
	if len(value) <= valueMax {
		return value
	}
	cut := valueMax
	// Do not cut within a character. The second condition ends the search if the value is not UTF-8.
	for !utf8.RuneStart(value[cut]) && cut > valueMax-utf8.UTFMax {
		cut--
	}
	hash := sha256.Sum256([]byte(value))
	return fmt.Sprintf("%s… (%d bytes, SHA-256 %s…)", value[:cut], len(value), hex.EncodeToString(hash[:6]))
}
