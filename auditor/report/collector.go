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

	"signet/audit"
	"signet/auditor/keychange"
	"signet/auditor/logmerge"
	"signet/auditor/logscan"
	"signet/auditor/reconcile"
	"signet/auditor/records"
	"signet/auditor/vaultlog"
	"signet/internal/humanize"
	"signet/vaultkeys/lifecycle"
)

// Config configures [New].
type Config struct {
	// Since and Until define the reporting period, [Since, Until). Only events in that
	// interval are counted. A zero value leaves that end of the interval unbounded.
	Since, Until time.Time
	// OnlyPeriodBreaks reduces the chain breaks outside the period to a note. It is for records
	// that Signet selected, because the user cannot leave out the neighboring days.
	OnlyPeriodBreaks bool
	// Unit is the length of the shorter periods into which counts are grouped. The default
	// is Hour if the report covers up to three days, Day if it covers up to 92 days, and
	// Week otherwise.
	Unit  Unit
	Rings []lifecycle.RingConfig // the rings for which to report version ages
	Keys  []reconcile.Key        // the keys for which to report an [Origin]
	Now   time.Time              // required
	// Replicas lists all replicas that ran in the period. It is nil if they are not known.
	Replicas []string
	// RevokedKIDs is the keys.revoked_kids setting.
	RevokedKIDs []string
	// MACKey is the name of the refresh token MAC key.
	MACKey string
	// Margin is [reconcile.Config.Margin]: a token that soon after a revocation is legitimate.
	Margin time.Duration
	// MaxListed is the number of values that the report lists for each dimension, starting
	// with the most frequent. The default is 50.
	MaxListed int
	// MaxDistinct is the number of distinct values that are counted individually in each
	// dimension. The default is 100,000.
	MaxDistinct int
}

// A Collector builds a report from issuance records and Vault requests, which it receives
// by implementing [reconcile.Listener]. After both logs have been read, the caller adds the
// current key states and calls [Collector.Report]. A Collector is not safe for concurrent
// use.
//
// Counts are grouped first by dimension (such as tokens by client), then by value (a
// particular client), and then by period.
type Collector struct {
	cfg             Config
	notes           []string
	missing         []string // see [Coverage.Missing]
	missingReplicas []string
	activeReplicas  string
	gaps            []Gap

	dimensions map[string]*dimension
	unit       Unit                   // gets longer as c.span grows, unless Config.Unit is set
	span       logscan.Span           // time range of everything counted so far
	events     [len(rankNames)]Events // by rank
	revoked    revocations
	clients    clientsHistory

	interruptions Interruptions
	// The numbers of commands and of revocations that have an error.
	failedCommands, failedRevocations uint64

	lateRetries     uint64          // see [LateRetries.Events]
	retriedSessions map[string]bool // by session ID
	reuses          reuses          // except late retries

	// The following fields are derived from the issuance records.
	open          records.Batches[[]audit.Record] // intent records awaiting an outcome
	orphanBatches int                             // number of batches with an outcome but no intent record
	replicas      map[string]*Replica
	breaks        Breaks
	outside       []records.Problem     // dated outside the period; see settleOutside
	lastSigned    map[version]time.Time // when each version last signed a token that was issued
	kidRevoked    map[version]bool      // whether the version's recorded kid is in Config.RevokedKIDs

	// The following fields are derived from Vault and its audit log.
	keys            map[string]*key
	alarmingChanges Changes      // those that color the verdict
	changes         Changes      // the others
	vaultLog        logscan.Span // time range of the audit log; zero if no log was read
}

// New returns an empty Collector.
func New(cfg Config) *Collector {
	cfg.MaxListed = cmp.Or(cfg.MaxListed, 50)
	cfg.MaxDistinct = cmp.Or(cfg.MaxDistinct, 100_000)

	c := &Collector{
		cfg:        cfg,
		unit:       cmp.Or(cfg.Unit, Hour),
		dimensions: map[string]*dimension{},
		replicas:   map[string]*Replica{},
		keys:       map[string]*key{},
		lastSigned: map[version]time.Time{},
		kidRevoked: map[version]bool{},
		reuses:     reuses{limit: cfg.MaxDistinct, margin: cfg.Margin, sessions: map[string]*reusedSession{}, tokens: map[string]*reusedSession{}},
		revoked: revocations{
			macKey:      cfg.MACKey,
			retirements: map[string][]*retirement{},
			retiredBy:   map[version]*retirement{},
			versions:    map[version]versionRecords{},
			byKID:       map[string]version{},
		},
		clients: clientsHistory{replicas: map[string]*replicaClients{}, access: accessTally{Access: Access{Clients: map[string][]string{}}}},
	}

	if cfg.Unit == "" && !cfg.Since.IsZero() && !cfg.Until.IsZero() {
		c.unit = unitFor(cfg.Until.Sub(cfg.Since))
	}
	return c
}

// Reset discards everything that was added.
func (c *Collector) Reset() { *c = *New(c.cfg) }

// Observe adds the reader's current entry if it is an issuance record, or if it is a Vault
// request that reads or changes a key in Signet's mount.
func (c *Collector) Observe(reader *logmerge.Reader) {
	r := reader.Record()
	if r == nil {
		request := reader.Request()
		// Skip duplicate entries from a second audit device, and requests to other mounts.
		// Mount is empty if the request went to Signet's mount.
		if request.Duplicate || request.Mount != "" {
			return
		}
		if change, ok := keychange.FromEntry(request); ok {
			c.AddKeyRequest(&change)
		}
		if request.Verb == "keys" {
			c.revoked.observeAccess(request)
		}
		return
	}

	full, err := r.Full()
	if err != nil {
		c.Problem(records.Problem{Replica: string(r.Replica), Location: r.Location, Description: err.Error()})
		return
	}
	c.AddRecord(&full, r.Chain)
}

// Finish adds the totals that are available once both logs have been read.
func (c *Collector) Finish(log *vaultlog.Stats, summary *records.Summary) {
	c.notes = append(c.notes, summary.Notes...)
	c.vaultLog = logscan.Span{From: log.From.UTC(), To: log.To.UTC()}
	coverage := logmerge.NewCoverage(log.Span, summary.Replicas)
	period := logscan.Span{From: c.cfg.Since, To: c.cfg.Until}
	c.missing = coverage.Missing(period, logscan.MaxSilence, c.cfg.Now)
	c.missingReplicas, c.activeReplicas = coverage.Absent(c.cfg.Replicas, period), coverage.ReplicasString(period)
	c.settleOutside(summary.Replicas)
	c.findGaps(log.Silences, summary.Replicas, coverage.Records.From)
	if log.Problems > 0 {
		c.AddNote("%s of Vault's audit log could not be read, so key changes may be missing from this report; see %s", humanize.Plural(log.Problems, "line", "lines"), log.FirstProblems[0])
	}
}

// AddNote adds a note to the report.
func (c *Collector) AddNote(format string, args ...any) {
	c.notes = append(c.notes, fmt.Sprintf(format, args...))
}

func (c *Collector) inPeriod(t time.Time) bool {
	return !t.Before(c.cfg.Since) && (c.cfg.Until.IsZero() || t.Before(c.cfg.Until))
}

// none is the placeholder value that is counted when a record lacks the relevant field.
const none = "(none)"

func (c *Collector) count(name, value string, at time.Time, n uint64) {
	c.span.Widen(at)
	if c.cfg.Unit == "" {
		c.adjustUnit()
	}
	d := c.dimensions[name]
	if d == nil {
		d = &dimension{maxDistinct: c.cfg.MaxDistinct, values: map[string]series{}, untracked: series{}}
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

// Unit is the length of the periods into which counts are grouped. Periods are aligned to
// UTC.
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

// Floor returns the start of the period that contains t. Weeks start on Monday because
// [time.Time.Truncate] rounds relative to the zero time, which is a Monday.
func (u Unit) Floor(t time.Time) time.Time { return t.UTC().Truncate(u.Length()) }

// A series maps the start of each period, in Unix seconds, to the count for that period.
type series map[int64]uint64

func (s series) total() (n uint64) {
	for _, count := range s {
		n += count
	}
	return n
}

// fold returns a copy of s with its counts regrouped into periods of the given, longer
// unit.
func (s series) fold(unit Unit) series {
	out := series{}
	for period, n := range s {
		out[unit.Floor(time.Unix(period, 0)).Unix()] += n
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

// A dimension holds counts by value and period. Its size is bounded because some values,
// such as client IDs, come from API callers, who can send any number of them. Counts that
// do not fit are added to the untracked series, which records the period but not the value.
type dimension struct {
	maxDistinct int
	values      map[string]series
	cells       int // number of (value, period) pairs in values
	untracked   series
}

const maxCells = 1 << 20

func (d *dimension) add(value string, period int64, n uint64) {
	s := d.values[value]
	if _, exists := s[period]; exists {
		s[period] += n
		return
	}

	isNew := s == nil
	if d.cells >= maxCells || (isNew && len(d.values) >= d.maxDistinct) {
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

func (d *dimension) fold(unit Unit) {
	d.cells = 0
	for value, s := range d.values {
		d.values[value] = s.fold(unit)
		d.cells += len(d.values[value])
	}
	d.untracked = d.untracked.fold(unit)
}

const maxValueLen = 200

// truncate shortens an overly long value, such as an attacker-supplied client ID. It
// appends a hash so that values with a common prefix remain distinct.
func truncate(value string) string {
	if len(value) <= maxValueLen {
		return value
	}
	cut := maxValueLen
	// Back up to a rune boundary. The second condition limits the search in case the value
	// is not valid UTF-8.
	for !utf8.RuneStart(value[cut]) && cut > maxValueLen-utf8.UTFMax {
		cut--
	}
	hash := sha256.Sum256([]byte(value))
	return fmt.Sprintf("%s… (%d bytes, SHA-256 %s…)", value[:cut], len(value), hex.EncodeToString(hash[:6]))
}
