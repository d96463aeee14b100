package reconcile

import (
	"cmp"
	"strings"
	"time"
)

// A Certainty says what a finding shows if it comes from only the last minutes of the logs, while
// further lines may be on their way. It never affects a verdict.
type Certainty string

// The certainties of a finding.
const (
	// Proven means that Vault's log shows misuse by itself, so that no late line can explain it.
	Proven Certainty = "misuse"
	// Unexplained means that a request is misuse unless a late line explains it.
	Unexplained Certainty = "unexplained"
	// LinesMissing means that one log shows lines to be missing from the other.
	LinesMissing Certainty = "missing_lines"
	// Unchecked means that a request could not be evaluated, such as without Vault's hashes.
	Unchecked Certainty = "unchecked"
	// NeedsHistory means that the finding shows nothing without the earlier lines.
	NeedsHistory Certainty = ""
)

// Pages reports whether an alarm of this certainty needs a person at once.
func (c Certainty) Pages() bool { return c == Proven || c == Unexplained }

// Certainty classifies f.
func (f *Finding) Certainty() Certainty {
	switch {
	case f.Kind == DamagedLog && f.Log != "": // as after every crash of a node
		return Unchecked
	case f.showsMissingLines():
		return LinesMissing
	case f.Path == "" && !f.ConcernsConfiguration(): // a chain, a session or the period as a whole
		return NeedsHistory
	case f.Kind == OtherLogin && f.mayBeFormerRole, f.mayBeFormerPolicy:
		return NeedsHistory
	case !f.Kind.IndicatesMisuse():
		return Unchecked
	case f.noResponse || f.mayBeStale || f.mayBeDropped:
		return Unexplained
	case f.Kind == UndeclaredSignature:
		foreign := f.Foreign && !f.mayBeFormerRole
		if !foreign && (f.likeReplica || f.mayDerive) {
			return Unexplained
		}
	case f.Kind.IndicatesMismatch() || f.Record != "":
		return Unexplained
	}
	return Proven
}

func (f *Finding) showsMissingLines() bool {
	lacksRecords := f.Missing != "" || strings.HasPrefix(f.Description, noProvidedRecord)
	return lacksRecords || f.Kind == UnsignedRecord || !f.lostFrom.IsZero()
}

// Began returns the earliest time that f concerns, or zero if that is unknown.
func (f *Finding) Began() time.Time { return cmp.Or(f.Time, f.lostFrom) }
