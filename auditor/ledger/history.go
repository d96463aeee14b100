package ledger

import (
	"crypto/rand"
	"maps"
	"slices"
	"time"

	"signet/auditor/reconcile"
	"signet/internal/humanize"
)

// A history is a day together with the keys of its current and earlier findings, including those
// that it only counts. They are what the day's ID accepts.
//
// The keys can take megabytes, so a run holds only the histories that it is changing.
type history struct {
	*Day

	shown map[key]bool
	// acceptedKinds holds the kinds for which the day relies on each of its Acceptances. It lacks
	// the day's ID, and whatever 0.21.0 or an earlier release accepted.
	acceptedKinds kindsByID
}

// update records the result of the day's own reconciliation, and closes the day if it can.
func (h *history) update(result *reconcile.Result, accepted reconcile.Acceptances) {
	s := &result.Summary
	clean := s.Verdict == reconcile.Clean
	findings := findingsOf(result)
	h.renewDigests(findings)
	known := len(h.shown)
	for i := range result.Accepted {
		f := &result.Accepted[i]
		h.relyOn(key{kind: f.Kind, id: f.RequestID}, Acceptance{By: f.AcceptedBy, Reason: f.Reason})
	}
	for id, kinds := range h.acceptedKinds {
		if slices.Contains(h.bound[id], anyKind) { // now the kinds are known
			h.bound[id] = slices.Clone(kinds)
		}
	}

	current, listed := map[key]bool{}, listing{}
	for f := range split(findings) {
		if !current[f.key()] {
			current[f.key()] = true
			listed.add(f)
			h.withdraw(f.key())
		}
	}
	maps.Copy(h.shown, current)

	// Further signatures can extend a finding without changing its key. A clean result shows
	// nothing new, so the ID that was printed before it stays valid.
	extended := !clean && s.Signatures != h.Signatures
	if len(h.shown) > known || extended || h.listsUnreviewed(listed.findings, current, result.Sightings) {
		h.replaceID()
	}

	h.Earlier = h.carryOver(current, accepted, result.Sightings)
	h.Findings = listed.findings
	h.Error, h.Checked = "", h.Tried
	h.Verdict, h.Caveat, h.Signatures = s.Verdict, "", s.Signatures
	h.Rules, h.LogsBegin = result.Rules, logsBegin(findings)
	h.Recheck = h.recheck(result.Sightings, current)
	h.tokens = nil
	if len(result.TokenDoubts()) == 0 {
		h.tokens = new(s.Coverage.TokensOn(h.From))
	}

	resolved := clean && len(h.Earlier) == 0
	if resolved && len(h.Recheck) > 0 { // without earlier misuse, it can only say that requests are gone
		h.Findings = []Finding{{
			Kind:        reconcile.NotEvaluated,
			Description: "requests that an earlier run could not evaluate are no longer in Vault's log",
		}}
		h.Verdict, resolved = reconcile.Inconclusive, false
	}
	if resolved { // an outage can leave megabytes of IDs, which every run would load
		maps.DeleteFunc(h.shown, func(k key, _ bool) bool { return k.kind == rechecked && k.id != "" })
	}
	switch {
	case resolved && len(h.Acceptances) == 0:
		h.State, h.Notes = Clean, nil
	case resolved, h.accept(key{id: h.ID}, accepted):
		h.State, h.Notes = Accepted, nil
	default:
		h.Notes = s.Notes
	}
}

// logsBegin returns the latest [reconcile.Finding.LogStart], or zero unless every finding has one.
func logsBegin(findings []*reconcile.Finding) (begin time.Time) {
	for _, f := range findings {
		if f.LogStart.IsZero() {
			return time.Time{}
		}
		if f.LogStart.After(begin) {
			begin = f.LogStart.UTC()
		}
	}
	return begin
}

// carryOver returns the misuse that is neither among the current findings nor accepted. It forgets
// the other findings that are gone, so that they are new if they return.
func (h *history) carryOver(current map[key]bool, accepted reconcile.Acceptances, seen map[string]*reconcile.Sighting) (findings []Finding) {
	left := map[key]bool{}
	for k := range h.shown {
		switch {
		case current[k] || k.kind == rechecked:
		case k.kind.IndicatesMisuse() && !h.accept(k, accepted):
			left[k] = true
		case k.isRequest() && !k.kind.IndicatesMisuse():
			delete(h.shown, k)
			h.shown[key{kind: rechecked, id: k.id}] = true
		default:
			delete(h.shown, k)
		}
	}
	for _, f := range slices.Concat(h.Earlier, h.Findings) {
		if left[f.key()] {
			delete(left, f.key())
			f.More = 0
			findings = append(findings, f)
		}
	}
	findings = append(findings, summarizeGap(findings, left, seen)...)

	unlisted := map[reconcile.Kind]int{}
	for k := range left {
		unlisted[k.kind]++
	}
	for _, kind := range slices.Sorted(maps.Keys(unlisted)) {
		findings = append(findings, Finding{
			Kind:        kind,
			Description: humanize.Plural(unlisted[kind], "more finding", "more findings") + " that the day's result file lists under \"shown\"",
		})
	}
	return findings
}

// accept reports whether k is accepted. If so, it copies the acceptance to the day.
func (h *history) accept(k key, accepted reconcile.Acceptances) bool {
	if a, ok := accepted.Find(k.id, k.kind, h.From); ok {
		h.relyOn(k, Acceptance(a))
	}
	return h.reliesOn(k)
}

func (h *history) relyOn(k key, a Acceptance) {
	if h.Acceptances == nil {
		h.Acceptances = map[string]Acceptance{}
	}
	h.Acceptances[k.id] = a
	if k.kind == anyKind {
		return
	}

	h.acceptedKinds.add(k.id, k.kind)
}

// reliesOn reports whether the day has applied an acceptance of k. Any acceptance of a request
// settles a recheck of it.
func (h *history) reliesOn(k key) bool {
	_, ok := h.Acceptances[k.id]
	kinds := h.acceptedKinds[k.id]
	return ok && (len(kinds) == 0 || k.kind == rechecked || slices.Contains(kinds, k.kind))
}

// withdraw forgets any acceptance of k, which a run has reported again.
func (h *history) withdraw(k key) {
	kinds := slices.DeleteFunc(h.acceptedKinds[k.id], func(kind reconcile.Kind) bool { return kind == k.kind })
	if len(kinds) > 0 {
		h.acceptedKinds[k.id] = kinds
		return
	}
	delete(h.acceptedKinds, k.id)
	delete(h.Acceptances, k.id)
}

func (h *history) replaceID() {
	delete(h.Acceptances, h.ID)
	h.ID = dayPrefix + h.Date() + ":" + rand.Text()[:8]
}

// misuseIn returns the misuse in d that another day's reconciliation saw. A line that arrived
// late can be among that day's own findings.
func misuseIn(d *Day, result *reconcile.Result) []*reconcile.Finding {
	return slices.DeleteFunc(append(findingsOf(result), result.Summary.OutOfPeriod...), func(f *reconcile.Finding) bool {
		return !f.Kind.IndicatesMisuse() || f.Time.Before(d.From) || !f.Time.Before(d.End())
	})
}

// edge is the time after midnight in which a record's request may be in the files of the day
// before, because of clock skew.
const edge = 10 * time.Minute

// rechecked replaces the kind of a finding that another day's run saw, but that only the day's own
// run can confirm. It also keeps the requests of earlier inconclusive findings for [history.recheck].
const rechecked reconcile.Kind = "rechecked"

// reopen records misuse that a later day's reconciliation saw. If any of it is new, reopen opens
// the day, moves it to the front of the queue, and returns true.
func (h *history) reopen(misuse []*reconcile.Finding) bool {
	h.renewDigests(misuse)
	known := len(h.shown)
	var listed listing
	for f := range split(misuse) {
		original := f.key()
		if f.Kind == rechecked { // see [Run.lateMisuse]
			original.kind = reconcile.UndeclaredSignature
		}
		if h.reliesOn(original) || h.shown[f.key()] {
			continue
		}
		if f.Kind == reconcile.UnsignedRecord && f.Time.Sub(h.From) < edge {
			// That run did not read the day before, so leave the verdict to this day's own.
			f.Kind = rechecked
		}
		if f.Kind != rechecked {
			listed.add(f)
		}
		h.shown[f.key()] = true
	}
	if len(h.shown) == known {
		return false
	}

	// A request that is left to the day's own run may be gone by then, and no older ID may accept that.
	deferred := slices.ContainsFunc(misuse, func(f *reconcile.Finding) bool { return f.Kind == rechecked })
	if len(listed.findings) > 0 || deferred {
		h.Earlier = append(h.Earlier, listed.findings...)
		h.replaceID()
	}
	h.State, h.Tried, h.Recheck, h.LogsBegin = Open, time.Time{}, nil, time.Time{}
	return true
}
