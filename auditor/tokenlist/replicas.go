package tokenlist

import (
	"slices"

	"signet/audit"
	"signet/auditor/logscan"
	"signet/auditor/records"
	"signet/internal/humanize"
)

// edges says how a replica's records begin and end.
type edges struct {
	started, stopped bool // the first record is that of a start, and the last that of a stop
}

func (s *Summary) noteEdges(r *records.Record) {
	e := s.edges[string(r.Replica)]
	if e == nil {
		e = &edges{started: r.Event == audit.EventStart}
		s.edges[string(r.Replica)] = e
	}
	e.stopped = r.Event == audit.EventStop
}

// Missing returns a message for each of the expected replicas whose records are absent from the
// period, or begin or end within it while the replica was running. A running replica is never
// silent for [logscan.MaxSilence], because it records its canaries.
func (s *Summary) Missing(expected []string, period logscan.Span) []string {
	messages := s.Coverage.MissingReplicas(expected, period)
	for _, r := range s.Coverage.Active(period) {
		e := s.edges[r.Name]
		if e == nil || !slices.Contains(expected, r.Name) {
			continue
		}

		atStart, atEnd := s.Coverage.FallsShort(r.Span, period)
		if atStart && !e.started {
			messages = append(messages, "the records of replica "+r.Name+" begin at "+humanize.TimeWithZone(r.From)+" without a start; include its older files")
		}
		if atEnd && !e.stopped {
			messages = append(messages, "the records of replica "+r.Name+" end at "+humanize.TimeWithZone(r.To)+" without a stop; unless it crashed then, include its newer files")
		}
	}
	return messages
}
