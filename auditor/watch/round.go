package watch

import (
	"cmp"
	"context"
	"maps"
	"os"
	"strings"
	"time"

	"signet/audit"
	"signet/auditor/logscan"
	"signet/auditor/reconcile"
	"signet/auditor/vaultlog"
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
	vaultLog, err := follow(s.VaultLog, c.Log.Paths, first, c.Now)
	if err != nil {
		return err
	}
	s.VaultLog = vaultLog
	s.Start, s.Heard = earliest(cmp.Or(s.Start, c.Now), c.Now), earliest(s.Heard, c.Now) // the clock may have been ahead
	if err := s.reopen(ctx, &c); err != nil {
		return err
	}

	r := round{State: s, now: c.Now, start: latest(s.Start, c.Since)}
	r.unsettled = latest(s.Settled, s.Start, r.now.Add(-Reach))
	arrival := r.choosePeriod()
	c.Log = arrivedSince(s.VaultLog, arrival)

	var result *reconcile.Result
	records, err := follow(s.Records, c.Records.Paths, first, c.Now)
	if err == nil {
		s.Records, c.Records = records, arrivedSince(records, arrival)
		result, err = r.reconcile(ctx, c)
	}
	if err != nil { // unreadable records must not hide what Vault's log proves
		c.Records = logscan.Source{}
		if result, _ := r.reconcile(ctx, c); result != nil {
			r.addProven(result)
		}
		return err
	}

	if result != nil {
		r.updateAlarms(result)
		s.noteArrivals(&result.Summary, r.now)
		s.Settled = latest(r.unsettled, s.Heard.Add(-2*c.Margin)) // later requests may be in flight
	}
	return nil
}

// reopen moves s.Settled back to the earliest request that has just arrived, because one node's
// lines can be late while another's are not.
func (s *State) reopen(ctx context.Context, c *reconcile.Config) error {
	s.Settled = earliest(s.Settled, c.Now)
	arrived := arrivedSince(s.VaultLog, c.Now)
	if len(arrived.Paths) == 0 {
		return nil
	}
	arrived.TempDir = c.TempDir
	_, err := vaultlog.Scan(ctx, arrived, c.Filter, func(e *vaultlog.Entry) error {
		if e.Verb != "" && c.Now.Sub(e.Time) < Reach {
			s.Settled = earliest(s.Settled, e.Time)
		}
		return nil
	})
	return err
}

// A round is one evaluation of the latest lines.
type round struct {
	*State

	now       time.Time
	start     time.Time // earlier findings are ignored
	unsettled time.Time // later requests have yet to be evaluated
	since     time.Time // begins the period, which includes the alarms that are due

	previous  []Alarm                        // the alarms that the round evaluates again
	sightings map[string]*reconcile.Sighting // of the alarms that page
	// holes holds the last missing line of each sender whose lines went missing before the period.
	holes map[string]time.Time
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

// reconcile evaluates the period. The result is nil if no line of Vault's log is recent enough.
func (r *round) reconcile(ctx context.Context, c reconcile.Config) (result *reconcile.Result, err error) {
	if len(c.Log.Paths) == 0 {
		return result, nil
	}
	c.Records.Paths = append(c.Records.Paths, os.DevNull) // Vault's log can show misuse by itself
	c.Since, c.AllowNoRecords, c.MaxUnmatched = r.since, true, maxUnmatched
	c.Replicas, c.Seen = nil, logscan.Source{} // both need whole days
	c.Quick, c.CheckLogin = true, nil
	for _, a := range r.Paging() {
		c.Sought = append(c.Sought, a.ID)
	}
	return reconcile.Run(ctx, c)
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
