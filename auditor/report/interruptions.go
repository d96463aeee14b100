package report

import (
	"slices"
	"time"

	"signet/audit"
	"signet/auditor/logscan"
)

// Interruptions lists the most recent interruptions of signing.
type Interruptions struct {
	Latest[Interruption]
	Longest logscan.Span `json:"longest"` // of all interruptions, listed or not
}

// An Interruption is a run of failed canaries that are at most [logscan.MaxSilence] apart.
type Interruption struct {
	logscan.Span
	Failed   int      `json:"canaries_failed"`
	Replicas []string `json:"replicas"`
}

func (in Interruption) at() time.Time { return in.From }

func (c *Collector) addFailedCanary(r *audit.Record) {
	all, at := &c.interruptions, r.Time.UTC()
	if n := len(all.Listed); n == 0 || at.Sub(all.Listed[n-1].To) > logscan.MaxSilence {
		all.add(Interruption{Span: logscan.Span{From: at, To: at}}, maxEvents)
	}
	in := &all.Listed[len(all.Listed)-1]
	in.Widen(at)
	in.Failed++
	if in.To.Sub(in.From) >= all.Longest.To.Sub(all.Longest.From) {
		all.Longest = in.Span
	}
	if name := truncate(r.Replica); !slices.Contains(in.Replicas, name) {
		in.Replicas = append(in.Replicas, name)
	}
}
