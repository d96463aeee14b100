// Package ledger remembers the result of reconciling each day, for `signet audit days`.
//
// It has four rules:
//
//   - Each [Run] reconciles the open days, starting with the newest day.
//   - A clean day closes, unless a request that it once reported is gone. A closed day opens again
//     if its own files change, or a later day's reconciliation sees misuse in it that was not accepted.
//   - A day that ever showed misuse stays open until a named person accepts those findings, or the
//     day. Late lines that explain the findings do not close it, because removed lines would look
//     the same.
//   - A day's ID is random, and is replaced whenever the day shows something new. So accepting it
//     covers nothing unseen.
package ledger

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"signet/auditor/logmerge"
	"signet/auditor/reconcile"
)

// A State says whether a day is closed, and why.
type State string

// The states of a day.
const (
	Open     State = "open"
	Clean    State = "clean"
	Accepted State = "accepted"
)

// A Day is the result of one day. Its JSON encoding is stable, because it is both stored and
// printed by `signet audit days -o json`.
type Day struct {
	V     int       `json:"v"`
	From  time.Time `json:"from"` // midnight UTC, except on the first day
	State State     `json:"state"`

	// The last attempt, which may have failed or been killed.
	Tried time.Time `json:"tried,omitzero"`
	Error string    `json:"error,omitempty"`

	// The last attempt that had a result.
	Checked    time.Time         `json:"checked,omitzero"`
	Verdict    reconcile.Verdict `json:"verdict,omitempty"`
	Caveat     string            `json:"caveat,omitempty"` // only in results from before 0.22.0
	Rules      logmerge.Rules    `json:"rules,omitzero"`
	Signatures int               `json:"signatures"`
	Findings   []Finding         `json:"findings,omitempty"`
	Notes      []string          `json:"notes,omitempty"` // only while the day is open

	// Earlier holds the misuse that only other runs found, unless its ID was accepted. An entry
	// with neither an ID nor a digest counts other findings.
	Earlier []Finding `json:"earlier_findings,omitempty"`
	// Recheck says whether Vault's log still has the requests that only other runs reported.
	Recheck []string `json:"recheck,omitempty"`

	// LogsBegin is the time from which both logs have lines, if the day has nothing to show except
	// that they begin too late; see [Day.PrecedesLogs].
	LogsBegin time.Time `json:"logs_begin,omitzero"`

	// ID accepts the whole day.
	ID string `json:"id,omitempty"`
	// Acceptances holds the lines of the accept file that the day relies on, by ID.
	Acceptances map[string]Acceptance `json:"acceptances,omitempty"`

	// stamps identifies the day's own files at the last check, in order; see [Files.stamp]. It is
	// nil in a result of 0.21.0 or earlier.
	stamps []string
	// adopted is set if such a release closed the day, so that its stamps are from the upgrade.
	adopted bool
	// tokens counts the day's recorded tokens. It is nil unless the last check showed that the
	// records have them all, which 0.21.0 and earlier did not.
	tokens *int
	// bound holds the kinds that an acceptance of only an ID covers on this day; see [Bind].
	bound kindsByID
	// unreadable is set if the day's file cannot be used. Such a day is open, and no run
	// replaces the file, which may hold findings.
	unreadable bool
}

// An Acceptance says who accepted a finding or a day, and why.
type Acceptance struct {
	By     string `json:"by"`
	Reason string `json:"reason"`
}

func newDay(from time.Time) *Day {
	return &Day{V: Version, From: from.UTC(), State: Open}
}

// Date returns the day as YYYY-MM-DD.
func (d *Day) Date() string {
	return d.From.Format(time.DateOnly)
}

// End returns the following midnight.
func (d *Day) End() time.Time {
	return d.From.Truncate(24*time.Hour).AddDate(0, 0, 1)
}

// Tokens returns the number of the day's tokens, if it has closed with all of them in the records.
func (d *Day) Tokens() (n int, known bool) {
	if d.State == Open || d.tokens == nil {
		return 0, false
	}
	return *d.tokens, true
}

// HasMisuse reports whether any run found misuse whose own ID has not been accepted.
func (d *Day) HasMisuse() bool {
	return d.Verdict == reconcile.Found || len(d.Earlier) > 0
}

// PrecedesLogs reports whether the day is open only because it begins before a log does, as after an
// installation.
func (d *Day) PrecedesLogs() bool {
	return d.State == Open && !d.LogsBegin.IsZero() && !d.HasMisuse() && len(d.Recheck) == 0 && d.Error == ""
}

// HasForeignSigner reports whether any run listed a signature by none of Signet's identities.
func (d *Day) HasForeignSigner() bool {
	return slices.ContainsFunc(d.Listed(), func(f Finding) bool { return f.Signer != reconcile.OwnSigner })
}

// MayLackLines reports whether restoring lost lines might explain a current finding.
func (d *Day) MayLackLines() bool {
	return slices.ContainsFunc(d.Findings, func(f Finding) bool { return f.Signer != reconcile.OtherSigner })
}

// WhyOpen says why an open day is open.
func (d *Day) WhyOpen() string {
	switch {
	case d.HasMisuse() && d.Error != "":
		return "possible misuse; " + d.Error
	case d.Error != "":
		return d.Error
	case d.HasMisuse() && d.Verdict == reconcile.Clean && !d.Tried.IsZero():
		return "clean now, but an earlier run found possible misuse"
	case d.HasMisuse():
		return "possible misuse"
	case d.Verdict == reconcile.Inconclusive:
		return "inconclusive"
	}
	return "waiting for a run"
}

// Approvals returns the distinct values of d.Acceptances, in order.
func (d *Day) Approvals() []Acceptance {
	return slices.Compact(slices.SortedFunc(maps.Values(d.Acceptances), func(a, b Acceptance) int {
		return cmp.Or(cmp.Compare(a.By, b.By), cmp.Compare(a.Reason, b.Reason))
	}))
}
