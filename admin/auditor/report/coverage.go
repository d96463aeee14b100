package report

import (
	"maps"
	"slices"
	"strings"
	"time"

	"signet/admin/auditor/logscan"
	"signet/admin/auditor/records"
	"signet/audit"
)

// Coverage says which logs the report was made from.
type Coverage struct {
	Replicas []Replica     `json:"replicas"` // by name
	Breaks   Breaks        `json:"chain_breaks"`
	VaultLog *logscan.Span `json:"vault_log"` // nil if none was read
}

// Replica says what was read of one replica, also from before or after the time of the report.
type Replica struct {
	Name string `json:"replica"`
	logscan.Span
	Records  uint64 `json:"records"`
	FirstSeq uint64 `json:"first_seq"` // above 1 = there are older records
	LastSeq  uint64 `json:"last_seq"`
	Starts   int    `json:"starts"` // of processes
	Stops    int    `json:"stops"`  // of processes that did not crash
	Torn     int    `json:"torn"`   // processes that died while they wrote a record
	Breaks   int    `json:"chain_breaks"`
}

// Services returns the number of replicas, without Signet's commands.
func (c *Coverage) Services() (n int) {
	for i := range c.Replicas {
		if !strings.HasSuffix(c.Replicas[i].Name, audit.CommandsSuffix) {
			n++
		}
	}
	return n
}

// reaches reports whether any replica has records from between two times. If to is zero, the time has no end.
func (c *Coverage) reaches(from, to time.Time) bool {
	return slices.ContainsFunc(c.Replicas, func(replica Replica) bool {
		endsBefore := replica.To.Before(from)
		beginsAfter := !to.IsZero() && replica.From.After(to)
		return !endsBefore && !beginsAfter
	})
}

// CoveredBy reports whether a part of Vault's log covers the time of the report. A minute may be missing at each end,
// because the logs are not copied at the same moment.
func (r *Report) CoveredBy(part logscan.Span) bool {
	const margin = time.Minute
	return !part.From.After(r.From.Add(margin)) && !part.To.Before(r.To.Add(-margin))
}

// Breaks has the places where the chain of records is broken.
type Breaks struct {
	Count  int     `json:"count"`
	Listed []Break `json:"listed"` // the first breaksMax
}

// Break is a place where the chain is broken.
type Break struct {
	Replica string `json:"replica,omitempty"`
	logscan.Place
	Problem string `json:"problem"`
}

const breaksMax = 100

// Problem adds a place where the chain of records is broken, or a record cannot be read.
func (c *Collector) Problem(p records.Problem) {
	c.breaks.Count++
	if len(c.breaks.Listed) < breaksMax {
		c.breaks.Listed = append(c.breaks.Listed, Break{Replica: bounded(p.Replica), Place: p.Place, Problem: p.What})
	}
	if p.Replica != "" {
		c.replica(p.Replica).Breaks++
	}
}

func (c *Collector) replica(name string) *Replica {
	name = bounded(name)
	r := c.replicas[name]
	if r == nil {
		r = &Replica{Name: name}
		c.replicas[name] = r
	}
	return r
}

func (c *Collector) cover(r *audit.Record) {
	replica := c.replica(r.Replica)
	replica.Widen(r.Time.UTC())
	if replica.Records == 0 || r.Seq < replica.FirstSeq {
		replica.FirstSeq = r.Seq
	}
	replica.LastSeq = max(replica.LastSeq, r.Seq)
	replica.Records++
	switch r.Event { //nolint:exhaustive // the others are within a process
	case audit.EventStart:
		replica.Starts++
		if r.Torn > 0 { // the process before this one left half a record
			replica.Torn++
		}
	case audit.EventStop:
		replica.Stops++
	}
}

func (c *Collector) coverage() Coverage {
	out := Coverage{Replicas: []Replica{}, Breaks: Breaks{Count: c.breaks.Count, Listed: append([]Break{}, c.breaks.Listed...)}}
	for _, name := range slices.Sorted(maps.Keys(c.replicas)) {
		out.Replicas = append(out.Replicas, *c.replicas[name])
	}
	if !c.vaultLog.From.IsZero() {
		out.VaultLog = &c.vaultLog
	}
	return out
}
