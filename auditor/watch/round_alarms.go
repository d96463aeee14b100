package watch

import (
	"cmp"
	"slices"
	"time"

	"signet/auditor/ledger"
	"signet/auditor/logscan"
	"signet/auditor/reconcile"
)

// addProven adds the misuse that result proves, and leaves all other alarms as they are.
func (r *round) addProven(result *reconcile.Result) {
	list := listing{groups: map[group][]int{}}
	for i := range r.Alarms {
		list.append(&r.Alarms[i])
	}
	for _, f := range findingsOf(result) {
		if f.Certainty() == reconcile.Proven {
			r.add(&list, f)
		}
	}
	r.Alarms = list.alarms
}

// updateAlarms replaces the alarms of the period with those that result shows.
func (r *round) updateAlarms(result *reconcile.Result) {
	list := listing{groups: map[group][]int{}}
	r.holes, r.sightings = map[string]time.Time{}, result.Sightings
	for _, a := range r.Alarms {
		switch {
		case a.Level == reconcile.Proven || a.From.Before(r.since):
			if a.Level == reconcile.LinesMissing {
				r.holes[a.Who] = a.Last
			}
		case a.Pages() && reconcile.IsRequestID(a.ID) && !r.sightings[a.ID].Logged:
			a.Level = reconcile.Proven
			a.Description += "; the request has since disappeared from Vault's log"
		default:
			r.previous = append(r.previous, a)
			continue
		}
		list.append(&a)
	}

	for _, f := range findingsOf(result) {
		r.add(&list, f)
	}
	r.Alarms = list.alarms
}

// findingsOf returns the findings in and outside the period, oldest first.
func findingsOf(result *reconcile.Result) []*reconcile.Finding {
	findings := result.Summary.OutOfPeriod
	for i := range result.Findings {
		findings = append(findings, &result.Findings[i])
	}
	slices.SortStableFunc(findings, func(a, b *reconcile.Finding) int { return a.Began().Compare(b.Began()) })
	return findings
}

// add lists an alarm for each request of f.
func (r *round) add(list *listing, f *reconcile.Finding) {
	level, at := f.Certainty(), cmp.Or(f.Began(), r.now)
	// A line that is late or sent again has no context, so it counts only if it needs none.
	lacksContext := level != reconcile.Proven && at.Before(r.since)
	if level == reconcile.NeedsHistory || lacksContext || at.Before(r.start) {
		return
	}

	for part := range ledger.Parts(f) {
		a := Alarm{
			Finding: part,
			Level:   level,
			Command: f.Command,
			Seen:    r.now,
			Early:   f.CanBeAcceptedEarly(),
			From:    earliest(r.unsettled, at),
			Checked: r.now,
		}
		a.ID, a.Time = cmp.Or(a.ID, a.Digest), at
		// The period no longer shows that the sender is a replica whose records have stopped.
		if last, ok := r.holes[a.Who]; ok && level == reconcile.Unexplained && at.Sub(last) <= logscan.MaxSilence {
			a.Level, r.holes[a.Who] = reconcile.LinesMissing, latest(last, at)
		}

		last := latest(at, f.Last)
		if a.Level == reconcile.LinesMissing {
			a.Last = last
			r.skipEnded(&a)
		}
		r.inherit(&a)
		waited := r.now.Sub(latest(a.Seen, at)).Round(time.Second) >= grace
		a.Raised = a.Raised || level == reconcile.Proven || waited
		if !r.isEnded(&a) {
			list.add(&a, last)
		}
	}
}

// skipEnded makes a hole begin after the part that a person has accepted, if it lasts longer.
func (r *round) skipEnded(a *Alarm) {
	for i := range r.ended {
		if e := &r.ended[i]; e.covers(a) && a.Last.After(e.Last) {
			a.Time = e.Last.Add(time.Second) // which gives it another ID
		}
	}
}

// inherit lets a continue the wait of the alarm that stood for it.
func (r *round) inherit(a *Alarm) {
	for i := range r.previous {
		old := &r.previous[i]
		if old.isAbout(a) || old.spans(a) || a.spans(old) {
			a.Seen = earliest(a.Seen, old.Seen)
		}
		if old.isAbout(a) {
			a.From = old.From
		}
		if old.ID != a.ID || !old.Pages() || a.Level == reconcile.Proven {
			continue
		}
		// Only the record explains a request. A replica that starts later merely might have sent it.
		if a.Level == old.Level || !r.sightings[a.ID].Recorded {
			*a = *old
			a.Checked, a.Last = r.now, time.Time{}
			return
		}
	}
}
