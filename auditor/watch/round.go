package watch

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"signet/audit"
	"signet/auditor/ledger"
	"signet/auditor/logscan"
	"signet/auditor/reconcile"
)

const (
	// lead is how far before its period a round reads, to see a canary of each replica.
	lead = logscan.MaxSilence
	// longLead replaces it for a finding that stays, to see any batch whose response was lost.
	longLead = 11 * time.Minute
	// grace is how long a finding waits for late lines before it is raised.
	grace = 3 * time.Minute
	// Reach is how long late lines can still clear an alarm. It bounds the time of a round.
	Reach = 3 * time.Hour
	// maxUnmatched bounds the memory of a round while one log is missing.
	maxUnmatched = 50_000
)

// Round reconciles the lines that have arrived by c.Now, and updates the alarms. c must name all
// current files of both logs, and a margin. Findings before c.Since or the first round are ignored.
func (s *State) Round(ctx context.Context, c reconcile.Config) error {
	first := s.Start.IsZero()
	vaultLog, logErr := follow(s.VaultLog, c.Log.Paths, first, c.Now)
	records, recordsErr := follow(s.Records, c.Records.Paths, first, c.Now)
	if err := errors.Join(logErr, recordsErr); err != nil {
		return err
	}
	s.VaultLog, s.Records, s.Start = vaultLog, records, cmp.Or(s.Start, c.Now)

	r := round{State: s, now: c.Now, start: latest(s.Start, c.Since)}
	r.unsettled = latest(s.Settled, s.Start, r.now.Add(-Reach))
	arrival := r.choosePeriod()
	c.Log, c.Records = arrivedSince(s.VaultLog, arrival), arrivedSince(s.Records, arrival)
	if len(c.Log.Paths) == 0 {
		return nil // the watch goes blind
	}

	c.Records.Paths = append(c.Records.Paths, os.DevNull) // Vault's log can show misuse by itself
	c.Since, c.AllowNoRecords, c.MaxUnmatched = r.since, true, maxUnmatched
	c.Replicas, c.Seen = nil, logscan.Source{} // both need whole days
	c.Quick, c.CheckLogin = true, nil
	for _, a := range s.Paging() {
		c.Sought = append(c.Sought, a.ID)
	}
	result, err := reconcile.Run(ctx, c)
	if err != nil {
		return err
	}

	r.updateAlarms(result)
	s.noteArrivals(&result.Summary, r.now)
	s.Settled = latest(r.unsettled, s.Heard.Add(-2*c.Margin)) // later requests may be in flight
	return nil
}

// A round is one evaluation of the latest lines.
type round struct {
	*State

	now       time.Time
	start     time.Time // earlier findings are ignored
	unsettled time.Time // later requests have yet to be evaluated
	since     time.Time // begins the period, which includes the alarms that are due

	previous []Alarm         // the alarms that the round evaluates again
	holes    map[string]bool // senders whose lines went missing before the period
}

// choosePeriod sets r.since, and returns the time of arrival from which to read.
func (r *round) choosePeriod() (arrival time.Time) {
	r.since = r.unsettled
	before := lead
	for i := range r.Alarms {
		if a := &r.Alarms[i]; a.isDue(r.now) {
			r.since = earliest(r.since, a.From)
			if r.now.Sub(a.Seen) > lead {
				before = longLead
			}
		}
	}
	return r.since.Add(-before)
}

// updateAlarms replaces the alarms of the period with those that result shows.
func (r *round) updateAlarms(result *reconcile.Result) {
	list := listing{groups: map[group][]int{}}
	r.holes = map[string]bool{}
	for _, a := range r.Alarms {
		switch {
		case a.Level == reconcile.Proven || a.From.Before(r.since):
			r.holes[a.Who] = r.holes[a.Who] || a.Level == reconcile.LinesMissing
		case a.Pages() && reconcile.IsRequestID(a.ID) && !result.Sightings[a.ID].Logged:
			a.Level = reconcile.Proven
			a.Description += "; the request has since disappeared from Vault's log"
		default:
			r.previous = append(r.previous, a)
			continue
		}
		list.append(&a)
	}

	findings := result.Summary.OutOfPeriod
	for i := range result.Findings {
		findings = append(findings, &result.Findings[i])
	}
	slices.SortStableFunc(findings, func(a, b *reconcile.Finding) int { return a.Began().Compare(b.Began()) })
	for _, f := range findings {
		r.add(&list, f)
	}
	r.Alarms = list.alarms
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
			Seen:    r.now,
			Early:   f.CanBeAcceptedEarly(),
			From:    earliest(r.unsettled, at),
			Checked: r.now,
		}
		a.ID, a.Time = cmp.Or(a.ID, a.Digest), at
		if level == reconcile.Unexplained && r.holes[a.Who] {
			a.Level = reconcile.LinesMissing // the period no longer shows that the sender is a replica
		}

		r.inherit(&a)
		waited := r.now.Sub(latest(a.Seen, at)).Round(time.Second) >= grace
		a.Raised = a.Raised || level == reconcile.Proven || waited
		if !r.isEnded(&a) {
			list.add(&a, latest(at, f.Last))
		}
	}
}

// inherit lets a continue the wait of the alarm that stood for it.
func (r *round) inherit(a *Alarm) {
	for i := range r.previous {
		old := &r.previous[i]
		if old.isAbout(a) || old.spans(a) {
			a.Seen = earliest(a.Seen, old.Seen)
		}
		if old.isAbout(a) {
			a.From = old.From
		}
		// Only the record explains a request. A replica that starts later merely might have sent it.
		if old.ID == a.ID && old.Pages() && a.Level != reconcile.Proven {
			*a = *old
			a.Checked, a.Last = r.now, time.Time{}
			return
		}
	}
}

// noteArrivals records how far both logs reach.
func (s *State) noteArrivals(summary *reconcile.Summary, now time.Time) {
	s.Heard = latest(s.Heard, earliest(summary.LogTo, now))

	replicas := map[string]time.Time{}
	maps.Copy(replicas, s.Replicas)
	for _, r := range summary.Replicas {
		if !strings.HasSuffix(r.Name, audit.CommandsSuffix) {
			replicas[r.Name] = latest(replicas[r.Name], earliest(r.To, now))
		}
	}
	maps.DeleteFunc(replicas, func(_ string, at time.Time) bool { return now.Sub(at) > Reach })
	s.Replicas = replicas
}
