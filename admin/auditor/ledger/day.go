// Package ledger remembers the result of reconciling each day, for `signet audit days`.
//
// A day is open until it reconciles as clean. If it has ever shown misuse, it is open until a
// named person accepts either those findings or the whole day.
package ledger

import (
	"crypto/rand"
	"slices"
	"time"

	"signet/admin/auditor/logmerge"
	"signet/admin/auditor/reconcile"
)

// A State says whether a day is closed, and why.
type State string

// The states of a day.
const (
	Open     State = "open"
	Clean    State = "clean"
	Accepted State = "accepted"
)

// A Day is the content of a result file.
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
	Caveat     string            `json:"caveat,omitempty"`
	Rules      logmerge.Rules    `json:"rules,omitzero"`
	Signatures int               `json:"signatures"`
	Findings   []Finding         `json:"findings,omitempty"`

	// Earlier holds the misuse that only earlier attempts found, unless its ID was accepted.
	Earlier []Finding `json:"earlier_findings,omitempty"`

	// ID accepts the whole day. It is random, and is replaced when Fingerprint changes, so it
	// cannot accept a result that no run has printed.
	ID          string `json:"id,omitempty"`
	Fingerprint string `json:"fingerprint,omitempty"`

	// Acceptances holds the lines of the accept file that the day relies on, by ID.
	Acceptances map[string]Acceptance `json:"acceptances,omitempty"`

	damaged       bool      // the file cannot be used, and must not be replaced
	earlierMisuse time.Time // see [reconcile.Summary.OutOfPeriod]
}

// An Acceptance says who accepted a finding or a day, and why.
type Acceptance struct {
	By     string `json:"by"`
	Reason string `json:"reason"`
}

// Date returns the day as YYYY-MM-DD.
func (d *Day) Date() string {
	return d.From.Format(time.DateOnly)
}

// End returns the following midnight.
func (d *Day) End() time.Time {
	return d.From.Truncate(24*time.Hour).AddDate(0, 0, 1)
}

// HasMisuse reports whether any attempt found misuse whose ID has not been accepted.
func (d *Day) HasMisuse() bool {
	return d.Verdict == reconcile.Found || len(d.Earlier) > 0
}

// Update records the result of an attempt, and closes the day if it can. accepted must be the
// attempt's [reconcile.Config.Accepted].
func (d *Day) Update(result *reconcile.Result, accepted map[string]reconcile.Acceptance) {
	previous := slices.Concat(d.Earlier, d.Findings)

	d.Error = ""
	d.Checked = d.Tried
	d.Verdict = result.Summary.Verdict
	d.Caveat = result.Summary.Caveat
	d.Rules = result.Rules
	d.Signatures = result.Summary.Signatures
	d.Findings = summarize(result.Findings)
	for _, f := range result.Summary.OutOfPeriod {
		if f.Time.Before(d.From) && f.Time.After(d.earlierMisuse) {
			d.earlierMisuse = f.Time
		}
	}

	for i := range result.Accepted {
		d.accept(result.Accepted[i].RequestID, accepted)
	}

	d.Earlier = nil
	for _, f := range previous {
		if !f.Kind.IndicatesMisuse() || slices.ContainsFunc(d.Findings, f.isSame) {
			continue
		}
		if !d.accept(f.ID, accepted) {
			d.Earlier = append(d.Earlier, f)
		}
	}

	// A clean result shows nothing new, so the ID that was printed before it stays valid.
	clean := d.Verdict == reconcile.Clean
	if sum := fingerprint(result); !clean && sum != d.Fingerprint {
		d.Fingerprint = sum
		d.ID = "day:" + d.Date() + ":" + rand.Text()[:8]
	}

	resolved := clean && len(d.Earlier) == 0
	switch {
	case resolved && len(d.Acceptances) == 0:
		d.State = Clean
	case resolved, d.accept(d.ID, accepted):
		d.State = Accepted
	}
}

// accept reports whether id is accepted. If so, it copies the acceptance to the day.
func (d *Day) accept(id string, accepted map[string]reconcile.Acceptance) bool {
	acceptance, ok := accepted[id]
	if !ok {
		return false
	}
	if d.Acceptances == nil {
		d.Acceptances = map[string]Acceptance{}
	}
	d.Acceptances[id] = Acceptance(acceptance)
	return true
}

// ReopenPrevious opens and returns the day before d, if that day was closed but reconciling d
// has shown misuse in it. Otherwise it returns nil.
func (d *Day) ReopenPrevious(days []*Day) *Day {
	i := slices.Index(days, d) - 1
	if i < 0 || days[i].State == Open || d.earlierMisuse.Before(days[i].From) {
		return nil
	}
	days[i].State = Open
	return days[i]
}

// Due returns up to limit open days to reconcile. Days that were never tried come first, starting
// with the newest. The others take turns, so that none can block the rest.
func Due(days []*Day, limit int) []*Day {
	var due []*Day
	for _, d := range slices.Backward(days) {
		if d.State == Open && !d.damaged {
			due = append(due, d)
		}
	}
	slices.SortStableFunc(due, func(a, b *Day) int { return a.Tried.Compare(b.Tried) })
	return due[:min(len(due), limit)]
}
