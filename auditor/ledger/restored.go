package ledger

import (
	"maps"
	"slices"
	"strings"

	"signet/auditor/reconcile"
	"signet/internal/humanize"
)

// summarizeGap returns one finding that counts a gap's signatures, if the records of every earlier
// signature have arrived. It then removes from unlisted the keys that it has counted.
func summarizeGap(listed []Finding, unlisted map[key]bool, seen map[string]*reconcile.Sighting) []Finding {
	signatures := slices.DeleteFunc(slices.Collect(maps.Keys(unlisted)), func(k key) bool { return !k.isSignature() })
	count, causes := len(signatures), map[string]bool{}
	for _, f := range listed {
		if f.key().isSignature() {
			signatures = append(signatures, f.key())
		}
		if isInGap(f) {
			count++
			causes[f.Cause] = true
		}
	}

	unrecorded := func(k key) bool { return seen[k.id] == nil || !seen[k.id].Recorded }
	if len(causes) == 0 || slices.ContainsFunc(signatures, unrecorded) {
		return nil
	}

	maps.DeleteFunc(unlisted, func(k key, _ bool) bool { return k.isSignature() })
	cause := strings.Join(slices.Sorted(maps.Keys(causes)), "; ")
	return []Finding{{
		Kind:        reconcile.UndeclaredSignature,
		Description: humanize.Plural(count, "request now has a record", "requests now have records") + " (earlier: " + cause + ")",
		Cause:       cause,
	}}
}

// listsUnreviewed reports whether a new result lists a signature that the day's previous result
// showed only as part of a gap. For example, 30 signatures lack records, and the restored records
// explain 29. The person who accepted the gap has not reviewed the last one, although its key is
// not new.
//
// It must be called while d still holds the previous result.
func (d *Day) listsUnreviewed(listed []Finding, current map[key]bool, seen map[string]*reconcile.Sighting) bool {
	restored := d.restoredSenders(current, seen)
	if len(restored) == 0 && !slices.ContainsFunc(d.Findings, isInGap) {
		return false
	}

	stoodAlone := map[key]bool{}
	for _, f := range d.Listed() {
		if lacksCause(f) && !restored[f.Who] {
			stoodAlone[f.key()] = true
		}
	}
	return slices.ContainsFunc(listed, func(f Finding) bool { return lacksCause(f) && !stoodAlone[f.key()] })
}

// restoredSenders returns the senders that turn out to have had a gap for which d names no likely
// cause, because one of their signatures now has a record.
func (d *Day) restoredSenders(current map[key]bool, seen map[string]*reconcile.Sighting) map[string]bool {
	senders := map[string]bool{}
	for _, f := range d.Findings {
		recorded := seen[f.ID] != nil && seen[f.ID].Recorded
		if lacksCause(f) && recorded && !current[f.key()] {
			senders[f.Who] = true
		}
	}
	return senders
}

func (k key) isSignature() bool { return k.kind == reconcile.UndeclaredSignature && k.isRequest() }

func isInGap(f Finding) bool { return f.Cause != "" && f.key().isSignature() }

func lacksCause(f Finding) bool { return f.Cause == "" && f.key().isSignature() }

// isGapSummary reports whether f came from summarizeGap. Stored results have no member that marks
// a summary, so it is recognized by what it lacks.
func isGapSummary(f Finding) bool { return f.Cause != "" && f.ID == "" && f.Digest == "" }

// EarlierInBrief returns d.Earlier without the signatures that a restored gap's summary counts. The
// day keeps their details, in case a later run no longer finds the requests or their records.
func (d *Day) EarlierInBrief() []Finding {
	// Any finding that another day's run has added since then comes after the summary.
	i := max(0, slices.IndexFunc(d.Earlier, isGapSummary))
	return append(slices.DeleteFunc(slices.Clone(d.Earlier[:i]), isInGap), d.Earlier[i:]...)
}
