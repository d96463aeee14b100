package ledger

import (
	"cmp"
	"slices"
	"strings"

	"signet/auditor/reconcile"
)

// Listed returns the current and the earlier findings.
func (d *Day) Listed() []Finding { return slices.Concat(d.Findings, d.Earlier) }

// CanBeAccepted reports whether d.ID would close the day. Only an attempt that finishes can do so.
func (d *Day) CanBeAccepted() bool {
	return d.State == Open && d.ID != "" && d.Error == "" && len(d.Listed()) > 0
}

// NeedsOwnID reports whether the IDs of the listed findings are not enough to close the day.
func (d *Day) NeedsOwnID() bool {
	return slices.ContainsFunc(d.Listed(), func(f Finding) bool { return f.ID == "" || f.More > 0 })
}

// SoleID returns the ID of the day's only finding, or "" if it has others or the finding may be part
// of a gap. A signature in a gap is of the same kind as one that restored lines show to be forged.
func (d *Day) SoleID() string {
	if len(d.Findings) != 1 || len(d.Earlier) > 0 {
		return ""
	}
	if f := &d.Findings[0]; f.Kind.IndicatesMisuse() && f.Cause == "" {
		return f.ID
	}
	return ""
}

// AwaitsClosing reports whether everything that an open day has shown is accepted.
func (d *Day) AwaitsClosing(accepted reconcile.Acceptances) bool {
	_, whole := accepted.Find(d.ID, anyKind, d.From)
	unaccepted := slices.ContainsFunc(d.Listed(), func(f Finding) bool {
		_, ok := accepted.Find(f.ID, f.Kind, d.From)
		return !ok
	})
	return d.CanBeAccepted() && (whole || (!d.NeedsOwnID() && !unaccepted))
}

// A Review holds the findings of one day that some IDs would accept.
type Review struct {
	Day      *Day
	Findings []Finding
	Partial  bool              // the day has other findings too
	Scopes   []reconcile.Scope // to accept
	// Reach states what the IDs accept beyond those findings. A statement may be empty or repeated.
	Reach []string
}

const dayReach = "A day's ID accepts all that the day has shown so far, including findings that are only counted, and whatever a gap hides."

// ReviewIDs returns what the given IDs would accept of the days that [Load] found in dir. An ID may
// have the colon that follows it in a list. An ID is returned in unknown instead, unless it is a
// day's current ID, or that of a finding that a run has shown in a day that is open, or was accepted
// only as a whole.
func ReviewIDs(dir string, days []*Day, given []string) (unknown []string, reviews []Review) {
	findings, known := map[*Day][]Finding{}, map[string]bool{}
	for _, d := range days {
		findings[d], known[d.ID] = d.openFindings(dir), d.CanBeAccepted()
		for _, f := range findings[d] {
			known[f.ID] = f.ID != ""
		}
	}

	var ids []string
	for _, id := range given {
		if !known[id] {
			id = strings.TrimSuffix(id, ":")
		}
		if !known[id] {
			unknown = append(unknown, id)
			continue
		}
		ids = append(ids, id)
	}

	for _, d := range days {
		covered := slices.DeleteFunc(slices.Clone(findings[d]), func(f Finding) bool { return !slices.Contains(ids, f.ID) })
		r := Review{Day: d, Findings: covered, Partial: len(covered) < len(findings[d])}
		for _, f := range covered {
			r.Scopes = append(r.Scopes, reconcile.ScopeOf(f.ID, f.Kind, d.From))
			r.Reach = append(r.Reach, reconcile.Reach(f.Kind, f.ID))
		}

		if slices.Contains(ids, d.ID) {
			r.Findings, r.Partial = slices.Concat(d.Findings, d.EarlierInBrief()), false
			r.Scopes, r.Reach = append(r.Scopes, reconcile.Scope{ID: d.ID}), append(r.Reach, dayReach)
		}
		if len(r.Scopes) > 0 {
			reviews = append(reviews, r)
		}
	}
	return unknown, reviews
}

// openFindings returns each finding whose own ID is not accepted, including those that the list only
// counts. The report ignores a day's ID, so they need not be in an open day.
func (d *Day) openFindings(dir string) (all []Finding) {
	if d.State == Clean {
		return nil
	}
	h := loadHistory(dir, d)
	if h == nil {
		return nil
	}

	for _, f := range d.Listed() {
		if h.shown[f.key()] {
			delete(h.shown, f.key())
			f.More = 0
			all = append(all, f)
		}
	}

	listed := len(all)
	for k := range h.shown {
		if k.kind != rechecked {
			all = append(all, Finding{Kind: k.kind, ID: k.id, Description: "the result keeps no details; `signet audit reconcile --all` shows them"})
		}
	}
	slices.SortFunc(all[listed:], func(a, b Finding) int { return cmp.Compare(a.ID, b.ID) })
	return all
}
