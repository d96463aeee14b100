package logmerge

import (
	"cmp"
	"slices"

	"signet/auditor/logscan"
	"signet/auditor/records"
	"signet/internal/humanize"
)

// Active returns the replicas whose records cover some of the period, whose ends may be zero. An
// unbroken chain that spans the period counts, because it shows that nothing is missing. Separate
// chains before and after the period do not.
func (c *Coverage) Active(period logscan.Span) []records.Replica {
	overlaps := func(chain logscan.Span) bool {
		return !chain.To.Before(period.From) && (period.To.IsZero() || !chain.From.After(period.To))
	}
	return slices.DeleteFunc(slices.Clone(c.servers), func(r records.Replica) bool { return !slices.ContainsFunc(r.Unbroken, overlaps) })
}

// Absent returns those of the expected replicas that are not [Coverage.Active]. Such a replica may
// simply not have run, but only Vault's log could show that.
func (c *Coverage) Absent(expected []string, period logscan.Span) []string {
	active := c.Active(period)
	return slices.DeleteFunc(slices.Clone(expected), func(name string) bool {
		return slices.ContainsFunc(active, func(r records.Replica) bool { return r.Name == name })
	})
}

// MissingReplicas returns a message for each replica that is [Coverage.Absent].
func (c *Coverage) MissingReplicas(expected []string, period logscan.Span) []string {
	return DescribeAbsent(c.Absent(expected, period))
}

// DescribeAbsent returns a message for each of the names from [Coverage.Absent].
func DescribeAbsent(names []string) (messages []string) {
	for _, name := range names {
		messages = append(messages, "replica "+name+" has no records in the period; if it ran then, provide them")
	}
	return messages
}

// FallsShort reports whether one replica's records begin later, or end earlier, than the other
// replicas' records within the period, by more than [logscan.MaxSilence].
func (c *Coverage) FallsShort(replica, period logscan.Span) (atStart, atEnd bool) {
	start, end := latest(period.From, c.Records.From), endOf(period, c.Records.To)
	return replica.From.Sub(start) > logscan.MaxSilence, end.Sub(replica.To) > logscan.MaxSilence
}

// maxNamedReplicas limits [Coverage.ReplicasString], because each pod has a name of its own.
const maxNamedReplicas = 20

// ReplicasString names the active replicas, and says where their records fall short. The names
// come from the records, so the caller must sanitize the result.
func (c *Coverage) ReplicasString(period logscan.Span) string {
	var all []string
	for _, r := range c.Active(period) {
		text := r.Name
		atStart, atEnd := c.FallsShort(r.Span, period)
		if atStart {
			text += " from " + humanize.Time(r.From)
		}
		if atEnd {
			text += " until " + humanize.TimeWithZone(r.To)
		}
		all = append(all, text)
	}
	return cmp.Or(humanize.List(all, maxNamedReplicas), "none in the period")
}
