package report

import (
	"maps"
	"slices"
	"strings"
	"time"

	"signet/audit"
	"signet/auditor/logscan"
	"signet/auditor/records"
	"signet/auditor/vaultlog"
)

// Coverage describes the logs that a report is based on.
type Coverage struct {
	Replicas []Replica     `json:"replicas"` // sorted by name
	Breaks   Breaks        `json:"chain_breaks"`
	VaultLog *logscan.Span `json:"vault_log"` // nil if no audit log was read
	// Missing says where the logs fall short of the requested period, and what to do.
	Missing []string `json:"missing,omitempty"`
	Gaps    []Gap    `json:"gaps,omitempty"`
	// MissingReplicas names those of [Config.Replicas] that have no records in the period.
	MissingReplicas []string `json:"missing_replicas,omitempty"`
	// ActiveReplicas describes the replicas that have records in the period, for command output.
	ActiveReplicas string `json:"-"`
}

// A Gap is a time within the period in which a replica was running, but for which its records
// were not provided. It ends at the replica's first record, and may have begun before From.
type Gap struct {
	Replica string `json:"replica"`
	logscan.Span
}

// findGaps finds the gaps that follow the start of the records, which is recordsFrom.
//
// Only records that begin in the middle of a run prove a gap. Records that end without a stop,
// and a silence in Vault's log, also occur if a pod is killed or all pods are stopped. Records
// that begin in mid-chain with a start also occur if a stopped replica's file is rotated.
func (c *Collector) findGaps(silences vaultlog.Gaps, replicas []records.Replica, recordsFrom time.Time) {
	start := slices.MaxFunc([]time.Time{c.cfg.Since, recordsFrom}, time.Time.Compare)
	for i := range replicas {
		r := c.replicas[truncate(replicas[i].Name)]
		if r == nil || !r.beginsRunning || replicas[i].OlderRecordsNote == "" || strings.HasSuffix(r.Name, audit.CommandsSuffix) {
			continue
		}
		gap := logscan.Span{From: r.From.Add(-logscan.MaxSilence), To: r.From}
		if silence, ok := silences.Find(gap.From, 0); ok {
			gap.From = silence.From.UTC()
		}
		if gap.To.Sub(start) > logscan.MaxSilence && (c.cfg.Until.IsZero() || c.cfg.Until.Sub(gap.From) > logscan.MaxSilence) {
			c.gaps = append(c.gaps, Gap{Replica: r.Name, Span: gap})
		}
	}
}

// A Replica summarizes all records that were read from one replica, including those outside
// the reporting period.
type Replica struct {
	Name string `json:"replica"`
	logscan.Span
	Records  uint64 `json:"records"`
	FirstSeq uint64 `json:"first_seq"` // greater than 1 if older records were not read
	LastSeq  uint64 `json:"last_seq"`
	Starts   int    `json:"starts"` // process starts
	Stops    int    `json:"stops"`  // clean shutdowns
	Torn     int    `json:"torn"`   // records cut short by a crash
	Breaks   int    `json:"chain_breaks"`

	beginsRunning bool // the first record is not that of a start
}

// NumServers returns the number of server replicas. It excludes the replica names that CLI
// commands use for their own records.
func (c *Coverage) NumServers() (n int) {
	for i := range c.Replicas {
		if !strings.HasSuffix(c.Replicas[i].Name, audit.CommandsSuffix) {
			n++
		}
	}
	return n
}

// overlaps reports whether any replica's records overlap the given interval. If to is zero,
// the interval has no end.
func (c *Coverage) overlaps(from, to time.Time) bool {
	return slices.ContainsFunc(c.Replicas, func(replica Replica) bool {
		endsBefore := replica.To.Before(from)
		beginsAfter := !to.IsZero() && replica.From.After(to)
		return !endsBefore && !beginsAfter
	})
}

// CoveredBy reports whether the given time range of Vault's audit log covers the reporting
// period. It allows a margin of one minute at each end, because the audit log and the
// issuance records are not copied at the same moment.
func (r *Report) CoveredBy(span logscan.Span) bool {
	return !span.From.After(r.From.Add(logscan.MaxSilence)) && !span.To.Before(r.To.Add(-logscan.MaxSilence))
}

func (c *Collector) replica(name string) *Replica {
	name = truncate(name)
	r := c.replicas[name]
	if r == nil {
		r = &Replica{Name: name}
		c.replicas[name] = r
	}
	return r
}

func (c *Collector) addToCoverage(r *audit.Record) {
	replica := c.replica(r.Replica)
	replica.Widen(r.Time.UTC())
	if replica.Records == 0 {
		replica.beginsRunning = r.Event != audit.EventStart
	}
	if replica.Records == 0 || r.Seq < replica.FirstSeq {
		replica.FirstSeq = r.Seq
	}
	replica.LastSeq = max(replica.LastSeq, r.Seq)
	replica.Records++
	switch r.Event { //nolint:exhaustive // only starts and stops matter
	case audit.EventStart:
		replica.Starts++
		if r.Torn > 0 { // the previous process left a partially written record
			replica.Torn++
		}
	case audit.EventStop:
		replica.Stops++
	}
}

func (c *Collector) coverage() Coverage {
	out := Coverage{
		Replicas:        []Replica{},
		Breaks:          Breaks{Count: c.breaks.Count, Listed: append([]Break{}, c.breaks.Listed...)},
		Missing:         c.missing,
		Gaps:            c.gaps,
		MissingReplicas: c.missingReplicas,
		ActiveReplicas:  c.activeReplicas,
	}
	for _, name := range slices.Sorted(maps.Keys(c.replicas)) {
		out.Replicas = append(out.Replicas, *c.replicas[name])
	}
	if !c.vaultLog.From.IsZero() {
		out.VaultLog = &c.vaultLog
	}
	return out
}
