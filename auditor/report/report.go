package report

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"signet/audit"
	"signet/auditor/keychange"
	"signet/auditor/logmerge"
	"signet/auditor/records"
	"signet/internal/humanize"
	"signet/refresh"
)

// Version is the version of the report's JSON format. It is stored in the "v" member.
// Within a version, members may be added but are never renamed, removed or redefined.
const Version = 1

// A Report is the output of a [Collector].
type Report struct {
	V       int       `json:"v"`
	Created time.Time `json:"made"`
	// From and To define the reporting period. If no bounds were requested, they are the
	// times of the first and last counted events, or zero if nothing was counted.
	From       time.Time      `json:"from,omitzero"`
	To         time.Time      `json:"to,omitzero"`
	Period     Unit           `json:"period"`
	Rules      logmerge.Rules `json:"rules"`
	Sources    Sources        `json:"sources"`
	Comparison Comparison     `json:"comparison"`
	Summary    Summary        `json:"summary"`
	Notes      []string       `json:"notes"`
	Coverage   Coverage       `json:"coverage"`
	Dimensions []Dimension    `json:"dimensions"`
	Keys       Keys           `json:"keys"`
	Events     Events         `json:"events"`
	// OmittedEvents describes what Events leaves out, as in "12 logouts", most important first.
	OmittedEvents []string `json:"-"`

	ClientsChanges ClientsChanges `json:"clients_changes"`
	Access         Access         `json:"access"`
	Interruptions  Interruptions  `json:"interruptions,omitzero"`
	LateRetries    LateRetries    `json:"late_retries,omitzero"`
	SurvivedReuse  SurvivedReuse  `json:"-"`
	// Days is nil unless auditor.results is set.
	Days *Days `json:"days,omitempty"`
}

// Summary holds the headline figures.
type Summary struct {
	Tokens uint64 `json:"tokens"` // number of tokens issued
	// TokensWithoutOutcome is the number of further tokens that may have been issued.
	TokensWithoutOutcome uint64 `json:"tokens_without_outcome,omitempty"`
	// IntentRecords is the number of intent records for tokens, including tokens that were
	// never issued.
	IntentRecords uint64 `json:"declared"`
	NoOutcome     uint64 `json:"no_outcome"`
	Replicas      int    `json:"replicas"`
	Chain         Chain  `json:"chain"`
	// Reuse is the number of replayed refresh tokens. OtherSecurity is the number of other
	// refresh token events that need review.
	Reuse         uint64 `json:"reuse"`
	OtherSecurity uint64 `json:"other_security"`
	Revocations   uint64 `json:"revocations"`
	Logouts       uint64 `json:"logouts"` // revocations of a token, a session, or all sessions of a user
	// Alarms is the total number of lost records, failed canaries, key ring alarms, and key
	// changes of a kind that Signet never makes. Emergencies counts the key versions that
	// were retired while their tokens may still have been valid.
	Alarms               uint64     `json:"alarms"`
	Emergencies          uint64     `json:"emergencies"`
	RevokedKeys          uint64     `json:"revoked_keys,omitempty"` // the length of [Keys.Revoked]
	Rejected             uint64     `json:"refused"`
	AuthenticationFailed uint64     `json:"authentication_failed"`
	Rotations            uint64     `json:"rotations"`
	Canaries             uint64     `json:"canaries"`
	CanariesFailed       uint64     `json:"canaries_failed"`
	CommandsFailed       uint64     `json:"commands_failed"`
	RevocationsFailed    uint64     `json:"revocations_failed"` // or not confirmed
	Keys                 AgeVerdict `json:"keys"`               // the worst age verdict of any key version
}

// Events returns the number of events that need review. A key revocation usually appears in
// both RevokedKeys and Emergencies, so only the larger of those two counts is included.
func (s *Summary) Events() uint64 {
	return s.Reuse + s.OtherSecurity + s.Revocations - s.Logouts + s.Alarms + max(s.Emergencies, s.RevokedKeys)
}

// Chain is the state of the records' hash chains.
type Chain string

// Chain states.
const (
	ChainIntact Chain = "intact"
	ChainBroken Chain = "broken"
	ChainNone   Chain = "no_records" // the reporting period contains no records
)

// A Dimension is one breakdown of counts, such as tokens by client.
type Dimension struct {
	Name   string  `json:"name"`
	Total  uint64  `json:"total"`
	Values []Value `json:"values"` // the most frequent values, in descending order of count
	Others *Others `json:"others"` // nil if every value is listed
}

// A Value holds the counts for one value of a dimension.
type Value struct {
	Value   string  `json:"value"`
	Total   uint64  `json:"total"`
	Periods []Count `json:"periods"`
}

// A Count is the count for one period. Empty periods are omitted.
type Count struct {
	Start time.Time `json:"start"`
	Count uint64    `json:"count"`
}

// Others aggregates the values of a dimension that are not listed individually.
type Others struct {
	Values int `json:"values"` // number of unlisted values, excluding untracked ones
	// Untracked is the part of Total that could not be attributed to a value, because the
	// dimension had too many distinct values to track.
	Untracked uint64  `json:"untracked"`
	Total     uint64  `json:"total"`
	Periods   []Count `json:"periods"`
}

// Dimension returns the named dimension, which is empty if nothing was counted in it.
func (r *Report) Dimension(name string) *Dimension {
	for i := range r.Dimensions {
		if r.Dimensions[i].Name == name {
			return &r.Dimensions[i]
		}
	}
	return &Dimension{Name: name, Values: []Value{}}
}

// TotalFor returns the total count for the given value, or 0 if the value is not listed.
func (d *Dimension) TotalFor(value string) uint64 {
	for i := range d.Values {
		if d.Values[i].Value == value {
			return d.Values[i].Total
		}
	}
	return 0
}

// Sources lists the report's inputs.
type Sources struct {
	Issuer  string       `json:"issuer"`
	Files   []SourceFile `json:"files"`
	Command string       `json:"command,omitempty"` // command line that created the report
}

// A SourceFile describes an input file. Because the file may still be growing, Bytes and
// SHA256 cover only the part that was read. Both fields are omitted for standard input.
type SourceFile struct {
	File   string `json:"file"` // "-" for standard input
	Log    string `json:"log"`  // kind of log: "records", "vault_log" or "seen" (an API log)
	Bytes  int    `json:"bytes,omitempty"`
	SHA256 string `json:"sha256,omitempty"`
}

// Report returns the report. Nothing may be added to the Collector afterward.
func (c *Collector) Report() *Report {
	c.expire(records.Forever)
	if c.orphanBatches > 0 {
		c.AddNote("The tokens of %s were not counted as issued, because no intent record precedes their outcome. Either older files were not provided, or some records are missing or out of order.", humanize.Plural(c.orphanBatches, "batch", "batches"))
	}
	if c.interruptions.Len() > maxEvents {
		c.interruptions.trim(maxEvents)
	}

	out := &Report{
		V:              Version,
		Created:        c.cfg.Now.UTC(),
		From:           cmp.Or(c.cfg.Since, c.span.From).UTC(),
		To:             cmp.Or(c.cfg.Until, c.span.To).UTC(),
		Period:         c.unit,
		Notes:          append([]string{}, c.notes...),
		Coverage:       c.coverage(),
		Dimensions:     []Dimension{},
		Keys:           c.keyAges(),
		ClientsChanges: c.clients.changes(),
		Access:         c.clients.access.result(),
		Interruptions:  c.interruptions,
		SurvivedReuse:  c.reuses.survived(),
	}

	out.Events, out.OmittedEvents = c.allEvents()
	for _, name := range dimensionOrder {
		if d := c.dimensions[name]; d != nil {
			out.Dimensions = append(out.Dimensions, d.summarize(name, c.cfg.MaxListed))
		}
	}
	if d := c.dimensions[lateRetrySessions]; d != nil {
		out.LateRetries = LateRetries{Events: c.lateRetries, Sessions: d.summarize(lateRetrySessions, c.cfg.MaxListed)}
	}

	out.Summary = out.summary()
	out.Summary.CommandsFailed, out.Summary.RevocationsFailed = c.failedCommands, c.failedRevocations
	return out
}

func (d *dimension) summarize(name string, maxListed int) Dimension {
	out := Dimension{Name: name, Total: d.untracked.total(), Values: []Value{}}
	for value, s := range d.values {
		out.Values = append(out.Values, Value{Value: value, Total: s.total()})
		out.Total += s.total()
	}
	slices.SortFunc(out.Values, func(a, b Value) int { return cmp.Or(cmp.Compare(b.Total, a.Total), strings.Compare(a.Value, b.Value)) })

	if fixedDimensions[name] || len(out.Values) < maxListed {
		maxListed = len(out.Values)
	}
	unlisted := out.Values[maxListed:]
	out.Values = out.Values[:maxListed]
	for i := range out.Values {
		out.Values[i].Periods = d.values[out.Values[i].Value].periods()
	}

	untracked := d.untracked.total()
	if len(unlisted) == 0 && untracked == 0 {
		return out
	}

	others := maps.Clone(d.untracked)
	for _, v := range unlisted {
		for period, n := range d.values[v.Value] {
			others[period] += n
		}
	}
	out.Others = &Others{Values: len(unlisted), Untracked: untracked, Total: others.total(), Periods: others.periods()}
	return out
}

func (r *Report) summary() Summary {
	intents := r.Dimension(IntentRecords)
	canaries := r.Dimension(Canaries)
	refreshes := r.Dimension(Refresh)
	revoked := r.Dimension(Revoked)
	// A canary without an outcome is not considered a failure, because its process may have
	// exited, or the provided records may end before the outcome was written.
	s := Summary{
		Replicas: r.Coverage.NumServers(),
		Chain:    ChainIntact,
		Keys:     r.Keys.Verdict,

		Tokens:         intents.TotalFor(string(audit.OutcomeIssued)),
		IntentRecords:  intents.Total,
		NoOutcome:      intents.TotalFor(NoOutcome),
		Canaries:       canaries.Total,
		CanariesFailed: canaries.Total - canaries.TotalFor(string(audit.OutcomeIssued)) - canaries.TotalFor(NoOutcome),

		TokensWithoutOutcome: r.Dimension(TokensWithoutOutcome).Total,
		Reuse:                refreshes.TotalFor(string(refresh.EventReuse)),
		Revocations:          revoked.Total,
		Rejected:             r.Dimension(RejectedByCode).Total,
		AuthenticationFailed: r.Dimension(AuthenticationFailedByCode).Total,
		Rotations:            r.Dimension(Rotations).Total,
		Emergencies:          r.Dimension(Emergencies).Total,
		RevokedKeys:          uint64(len(r.Keys.Revoked)),
	}
	for _, target := range logoutTargets {
		s.Logouts += revoked.TotalFor(target)
	}
	for kind := range securityEvents {
		if kind != refresh.EventReuse {
			s.OtherSecurity += refreshes.TotalFor(string(kind))
		}
	}

	s.Alarms = r.Dimension(LostRecords).Total + s.CanariesFailed
	for _, v := range r.Dimension(RingsSeen).Values {
		if !routineRingEvents[v.Value] {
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
	} else if !r.Coverage.overlaps(r.From, r.To) {
		s.Chain = ChainNone
	}
	return s
}
