// Package report makes a report for auditors from Signet's issuance records, and from the changes of keys in Vault's
// audit log. It counts who got how many tokens, signed by which key version, what was refused, and which sessions were
// misused. It says how old the keys are, who rotated them, and which replicas and times the records cover.
//
// The report only counts, and does not call Vault: the caller passes everything to a [Collector]. Package page draws the
// report.
package report

import (
	"cmp"
	"encoding/csv"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"signet/admin/auditor/keychange"
	"signet/admin/auditor/logmerge"
	"signet/admin/auditor/reconcile"
	"signet/admin/auditor/records"
	"signet/audit"
	"signet/refresh"
)

// Version is the version of the report's JSON, its member "v". Within a version members may be
// added, but none is renamed, removed or given another meaning.
const Version = 1

// Report is everything that was counted.
type Report struct {
	V    int       `json:"v"`
	Made time.Time `json:"made"`
	// From and To are the time that the caller asked for, or else that of the first and the last thing that was counted.
	// They are zero if nothing was counted.
	From       time.Time      `json:"from,omitzero"`
	To         time.Time      `json:"to,omitzero"`
	Period     Unit           `json:"period"` // of all counts
	Rules      logmerge.Rules `json:"rules"`
	Sources    Sources        `json:"sources"`
	Comparison Comparison     `json:"comparison"`
	Summary    Summary        `json:"summary"`
	Notes      []string       `json:"notes"`
	Coverage   Coverage       `json:"coverage"`
	Dimensions []Dimension    `json:"dimensions"`
	Keys       Keys           `json:"keys"`
	Events     Events         `json:"events"`
}

// Summary has the figures that matter most.
type Summary struct {
	Tokens uint64 `json:"tokens"` // issued
	// Declared also counts the tokens that were not issued.
	Declared  uint64 `json:"declared"`
	NoOutcome uint64 `json:"no_outcome"`
	Replicas  int    `json:"replicas"`
	Chain     Chain  `json:"chain"`
	// Reuse counts refresh tokens that were used twice. OtherSecurity counts the other events of refresh tokens that an
	// operator should look at.
	Reuse         uint64 `json:"reuse"`
	OtherSecurity uint64 `json:"other_security"`
	Revocations   uint64 `json:"revocations"`
	Logouts       uint64 `json:"logouts"` // revocations of a token, a session, or all sessions of a user
	// Alarms counts lost records, failed canaries, changes of keys that Signet never makes, and the alarms of replicas
	// about key rings. Emergencies counts key versions that were ended while their tokens might still be valid.
	Alarms               uint64     `json:"alarms"`
	Emergencies          uint64     `json:"emergencies"`
	Refused              uint64     `json:"refused"`
	AuthenticationFailed uint64     `json:"authentication_failed"`
	Rotations            uint64     `json:"rotations"`
	Canaries             uint64     `json:"canaries"`
	CanariesFailed       uint64     `json:"canaries_failed"`
	Keys                 AgeVerdict `json:"keys"` // the worst
}

// Events returns how many of the counted events an operator should look at.
func (s *Summary) Events() uint64 {
	return s.Reuse + s.OtherSecurity + s.Revocations - s.Logouts + s.Alarms + s.Emergencies
}

// Chain says whether the records follow each other without a gap.
type Chain string

// The states of the chain.
const (
	ChainIntact Chain = "intact"
	ChainBroken Chain = "broken"
	ChainNone   Chain = "no_records" // of the time that was asked for
)

// Dimension has the counts of one kind, such as tokens by client.
type Dimension struct {
	Name   string  `json:"name"`
	Total  uint64  `json:"total"`
	Values []Value `json:"values"` // with the largest totals, in that order
	Others *Others `json:"others"` // nil if there are none
}

// Value has the counts of one value.
type Value struct {
	Value   string  `json:"value"`
	Total   uint64  `json:"total"`
	Periods []Count `json:"periods"`
}

// Count is the count of one period. Periods with a count of 0 are left out.
type Count struct {
	Start time.Time `json:"start"`
	Count uint64    `json:"count"`
}

// Others has the counts of the values that are not listed.
type Others struct {
	Values int `json:"values"` // without those of Untracked
	// Untracked is the part of Total that was counted without its values, because there were too many.
	Untracked uint64  `json:"untracked"`
	Total     uint64  `json:"total"`
	Periods   []Count `json:"periods"`
}

// Dimension returns an empty dimension if nothing was counted.
func (r *Report) Dimension(name string) *Dimension {
	for i := range r.Dimensions {
		if r.Dimensions[i].Name == name {
			return &r.Dimensions[i]
		}
	}
	return &Dimension{Name: name, Values: []Value{}}
}

// Of returns the total of one value.
func (d *Dimension) Of(value string) uint64 {
	for i := range d.Values {
		if d.Values[i].Value == value {
			return d.Values[i].Total
		}
	}
	return 0
}

// Sources says what the report was made of.
type Sources struct {
	Issuer  string       `json:"issuer"`
	Files   []SourceFile `json:"files"`
	Command string       `json:"command,omitempty"` // that made the report, with its flags
}

// SourceFile is one file that the report was made of. Bytes and SHA256 are of the part that was read, because a file may
// still grow. Both are missing for standard input.
type SourceFile struct {
	File   string `json:"file"` // "-" is standard input
	Log    string `json:"log"`  // "records", "vault_log" or "seen"
	Bytes  int    `json:"bytes,omitempty"`
	SHA256 string `json:"sha256,omitempty"`
}

// Comparison is the result of package reconcile.
type Comparison struct {
	Verdict string `json:"verdict"` // a [reconcile.Verdict] or [NotCompared]
	// Signatures are those in Vault's log, Declarations those in the records, and Seen those in the logs of APIs: see
	// [reconcile.Summary].
	Signatures   int `json:"signatures,omitempty"`
	Declarations int `json:"declarations,omitempty"`
	Seen         int `json:"seen,omitempty"`
	// Undeclared counts the signatures in Vault's log that no record declares. Findings counts everything that was found,
	// by kind.
	Undeclared int                    `json:"undeclared"`
	Findings   map[reconcile.Kind]int `json:"findings,omitempty"`
	Timeline   []reconcile.Row        `json:"timeline,omitempty"`
	// Listed are the first findings, kind by kind.
	Listed   []reconcile.Finding `json:"listed,omitempty"`
	Accepted []reconcile.Row     `json:"accepted,omitempty"`
	Notes    []string            `json:"notes,omitempty"`
	From     time.Time           `json:"from,omitzero"` // what the verdict is about
	To       time.Time           `json:"to,omitzero"`
	// Why says why nothing was compared, or not every signature could be checked.
	Why string `json:"why,omitempty"`
	// Command compares the logs, if they were not compared only because Vault's is hashed.
	Command string `json:"command,omitempty"`
}

// Compared adds the result of package reconcile. It may have found a second chain of records, which is whole by itself.
func (r *Report) Compared(c Comparison) {
	r.Comparison = c
	if c.Findings[reconcile.BrokenChain] > 0 {
		r.Summary.Chain = ChainBroken
	}
}

// NotCompared is the verdict if the logs were not compared.
const NotCompared = "not_compared"

// Events are the latest security events and revocations, one by one.
type Events = Latest[Event]

// Event is a record that an auditor may want to look at.
type Event struct {
	Time     time.Time `json:"time"`
	Kind     string    `json:"kind"`
	Replica  string    `json:"replica"`
	Seq      uint64    `json:"seq"`
	ClientID string    `json:"client_id,omitempty"`
	User     string    `json:"user,omitempty"` // of the operating system, who ran a command
	Subject  string    `json:"sub,omitempty"`
	Owner    string    `json:"owner,omitempty"` // the client whose sessions were ended
	SID      string    `json:"sid,omitempty"`
	JTI      string    `json:"jti,omitempty"`
	Reason   string    `json:"reason,omitempty"`
	Count    int       `json:"count,omitempty"`
}

// logouts has the values of [Revoked] that an ordinary logout has.
var logouts = []string{revokedToken, revokedSession, revokedSubject}

// Logout reports whether a client ended a token, a session, or all sessions of a user.
func (e *Event) Logout() bool {
	what, isRevocation := strings.CutPrefix(e.Kind, "revoked ")
	return e.Reason == "" && isRevocation && slices.Contains(logouts, what)
}

const eventsMax = 200

func (c *Collector) addEvent(r *audit.Record, kind string) {
	e := Event{
		Time: r.Time.UTC(), Kind: bounded(kind), Replica: bounded(r.Replica), Seq: r.Seq, ClientID: bounded(r.ClientID), User: bounded(r.User), Subject: bounded(r.Subject),
		Owner: bounded(r.Owner), SID: bounded(r.SID), JTI: bounded(r.JTI), Reason: bounded(r.Reason), Count: r.Count,
	}
	if e.Logout() {
		c.logouts.add(e, eventsMax)
		return
	}
	c.events.add(e, eventsMax)
}

func (e Event) at() time.Time { return e.Time }

// Latest lists the latest items of a kind, in the order of time.
type Latest[T interface{ at() time.Time }] struct {
	Listed  []T `json:"listed"`
	LeftOut int `json:"left_out"` // earlier items, which were only counted
}

// add adds an item. limit is how many will be listed in the end. To sort seldom, add lets the list grow to twice the
// limit before it cuts the list.
func (l *Latest[T]) add(item T, limit int) {
	l.Listed = append(l.Listed, item)
	if len(l.Listed) > 2*limit {
		l.cut(limit)
	}
}

// cut keeps the latest items, sorted by time. It copies them, so that the memory of the others is freed.
func (l *Latest[T]) cut(limit int) {
	slices.SortStableFunc(l.Listed, func(a, b T) int { return a.at().Compare(b.at()) })
	removed := max(0, len(l.Listed)-limit)
	l.Listed = append([]T{}, l.Listed[removed:]...)
	l.LeftOut += removed
}

// Report returns everything that was counted. Nothing may be added to the Collector after it.
func (c *Collector) Report() *Report {
	c.giveUp(records.Forever)
	if c.undeclared > 0 {
		c.Note("The tokens of %d batches were not counted, for their declarations were not found: older records were not given, or some are missing.", c.undeclared)
	}
	c.changes.cut(changesMax)
	out := &Report{
		V: Version, Made: c.cfg.Now.UTC(), From: cmp.Or(c.cfg.Since, c.span.From).UTC(), To: cmp.Or(c.cfg.Until, c.span.To).UTC(), Period: c.unit,
		Notes: append([]string{}, c.notes...), Coverage: c.coverage(), Dimensions: []Dimension{}, Keys: c.keyAges(), Events: c.allEvents(),
	}
	for _, name := range order {
		if d := c.dimensions[name]; d != nil {
			out.Dimensions = append(out.Dimensions, d.report(name, c.cfg.Shown))
		}
	}
	out.Summary = out.summary()
	return out
}

// allEvents lets logouts fill only the room that the other events leave, because there are many of them, and few need a
// look.
func (c *Collector) allEvents() Events {
	c.events.cut(eventsMax)
	c.logouts.cut(eventsMax - len(c.events.Listed))
	all := Events{Listed: append(c.events.Listed, c.logouts.Listed...), LeftOut: c.events.LeftOut + c.logouts.LeftOut}
	all.cut(eventsMax) // sorts them
	return all
}

func (d *dimension) report(name string, shown int) Dimension {
	out := Dimension{Name: name, Total: d.untracked.total(), Values: []Value{}}
	for value, s := range d.values {
		out.Values = append(out.Values, Value{Value: value, Total: s.total()})
		out.Total += s.total()
	}
	slices.SortFunc(out.Values, func(a, b Value) int { return cmp.Or(cmp.Compare(b.Total, a.Total), strings.Compare(a.Value, b.Value)) })
	if closed[name] || len(out.Values) < shown {
		shown = len(out.Values)
	}
	hidden := out.Values[shown:]
	out.Values = out.Values[:shown]
	for i := range out.Values {
		out.Values[i].Periods = d.values[out.Values[i].Value].periods()
	}
	untracked := d.untracked.total()
	if len(hidden) == 0 && untracked == 0 {
		return out
	}
	others := maps.Clone(d.untracked)
	for _, v := range hidden {
		for period, n := range d.values[v.Value] {
			others[period] += n
		}
	}
	out.Others = &Others{Values: len(hidden), Untracked: untracked, Total: others.total(), Periods: others.periods()}
	return out
}

func (r *Report) summary() Summary {
	declared := r.Dimension(Declarations)
	canaries := r.Dimension(Canaries)
	refreshes := r.Dimension(Refresh)
	revoked := r.Dimension(Revoked)
	// A canary without an outcome does not count as failed: its process ended, or the records end.
	s := Summary{
		Replicas: r.Coverage.Services(), Chain: ChainIntact, Keys: r.Keys.Verdict,

		Tokens: declared.Of(string(audit.OutcomeIssued)), Declared: declared.Total, NoOutcome: declared.Of(NoOutcome),
		Canaries: canaries.Total, CanariesFailed: canaries.Total - canaries.Of(string(audit.OutcomeIssued)) - canaries.Of(NoOutcome),

		Reuse:       refreshes.Of(string(refresh.EventReuse)),
		Revocations: revoked.Total,
		Refused:     r.Dimension(RefusedByCode).Total, AuthenticationFailed: r.Dimension(AuthenticationFailedByCode).Total,
		Rotations: r.Dimension(Rotations).Total, Emergencies: r.Dimension(Emergencies).Total,
	}
	for _, what := range logouts {
		s.Logouts += revoked.Of(what)
	}
	for kind := range security {
		if kind != refresh.EventReuse {
			s.OtherSecurity += refreshes.Of(string(kind))
		}
	}

	s.Alarms = r.Dimension(LostRecords).Total + s.CanariesFailed
	for _, v := range r.Dimension(RingsSeen).Values {
		if !everyday[v.Value] {
			s.Alarms += v.Total
		}
	}
	for _, v := range r.Dimension(KeyRequests).Values {
		if keychange.Kind(v.Value).Suspicious() {
			s.Alarms += v.Total
		}
	}

	if r.Coverage.Breaks.Count > 0 {
		s.Chain = ChainBroken
	} else if !r.Coverage.reaches(r.From, r.To) {
		s.Chain = ChainNone
	}
	return s
}

// OthersValue stands in CSV for the values that are not listed.
const OthersValue = "(others)"

// CSV writes all counts as one long table. A period is written as its start, and values by [Plain].
func (r *Report) CSV(out io.Writer) error {
	rows := [][]string{{"period", "dimension", "value", "count"}}
	add := func(dimension, value string, counts []Count) {
		for _, c := range counts {
			rows = append(rows, []string{c.Start.Format(time.RFC3339), dimension, value, strconv.FormatUint(c.Count, 10)})
		}
	}
	for _, rule := range r.Rules.Strings() {
		add("rules", Plain(rule), []Count{{Start: r.Made, Count: 1}})
	}
	for _, d := range r.Dimensions {
		for _, v := range d.Values {
			add(d.Name, Plain(v.Value), v.Periods)
		}
		if d.Others != nil {
			add(d.Name, OthersValue, d.Others.Periods)
		}
	}
	if err := csv.NewWriter(out).WriteAll(rows); err != nil {
		return fmt.Errorf("writing CSV: %w", err)
	}
	return nil
}

// Plain returns a value in a form that is safe to show in a spreadsheet or on a terminal. It puts an apostrophe before a
// value that a spreadsheet would take for a formula (https://owasp.org/www-community/attacks/CSV_Injection). It writes
// characters that cannot be printed as \u and their number.
func Plain(value string) string {
	var b strings.Builder
	if value != "" && strings.ContainsRune("=+-@", rune(value[0])) {
		b.WriteByte('\'')
	}
	for _, r := range value {
		if r != ' ' && !unicode.IsPrint(r) {
			fmt.Fprintf(&b, "\\u%04x", r)
			continue
		}
		b.WriteRune(r)
	}
	return b.String()
}
