package logmerge

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"signet/audit"
	"signet/auditor/logscan"
	"signet/auditor/records"
	"signet/internal/humanize"
)

// Coverage describes the period that each log covers. The span of a log that was not
// provided is zero.
type Coverage struct {
	Log     logscan.Span
	Records logscan.Span
	// Replicas is the number of replicas that wrote records, or zero if unknown.
	Replicas int

	hasOlder bool // a replica's first record refers to an earlier one
	chains   []logscan.Span
	servers  []records.Replica
}

// NewCoverage returns the coverage of both logs, given the time span of the audit log and the
// summaries of the replicas' records.
func NewCoverage(log logscan.Span, replicas []records.Replica) Coverage {
	c := Coverage{Log: log}
	for i := range replicas {
		r := &replicas[i]
		if strings.HasSuffix(r.Name, audit.CommandsSuffix) {
			continue // records written by CLI commands, not by a replica
		}
		c.Records.Widen(r.From)
		c.Records.Widen(r.To)
		c.Replicas++
		c.servers = append(c.servers, *r)
		c.chains = append(c.chains, r.Unbroken...)
		c.hasOlder = c.hasOlder || r.OlderRecordsNote != ""
	}
	slices.SortFunc(c.chains, func(a, b logscan.Span) int { return a.From.Compare(b.From) })
	return c
}

// TokensOn returns the number of tokens that were recorded on the day in UTC that contains at.
func (c *Coverage) TokensOn(at time.Time) (n int) {
	for i := range c.servers {
		n += c.servers[i].Tokens[at.UTC().Truncate(24*time.Hour)]
	}
	return n
}

// LogString describes the coverage of Vault's audit log, for command output.
func (c *Coverage) LogString() string { return "Vault's audit log: " + formatSpan(c.Log) }

// RecordsString is like LogString, for the issuance records. The number of replicas is shown as
// the number of hash chains, because each replica writes one chain.
func (c *Coverage) RecordsString() string {
	text := "issuance records: " + formatSpan(c.Records)
	if c.Replicas > 0 {
		text += fmt.Sprintf(", hash chains: %d", c.Replicas)
	}
	return text
}

func formatSpan(s logscan.Span) string {
	if s.From.IsZero() {
		return "not provided"
	}
	return "from " + humanize.Time(s.From) + " to " + humanize.TimeWithZone(s.To)
}

// The logs' names in messages.
const (
	vaultLogName = "Vault's audit log"
	recordsName  = "the log of issuance records"
)

// A shortfall is a log that does not reach one end of a period.
type shortfall struct {
	log     string
	atStart bool
	edge    time.Time // where the log starts or ends
	wanted  time.Time
}

func (s shortfall) String() string {
	verb := "ends"
	if s.atStart {
		verb = "starts"
	}
	return fmt.Sprintf("%s %s at %s and does not cover %s", s.log, verb, humanize.TimeWithZone(s.edge), humanize.TimeWithZone(s.wanted))
}

func (s shortfall) includeFiles() string {
	if s.atStart {
		return "include the older files"
	}
	return "include the newer files"
}

// shortfalls compares each log that was provided with the times from first to last. A log
// may fall short by slack at either end.
func (c *Coverage) shortfalls(first, last time.Time, slack time.Duration) (all []shortfall) {
	for _, log := range []struct {
		name    string
		covered logscan.Span
	}{
		{name: vaultLogName, covered: c.Log},
		{name: recordsName, covered: c.Records},
	} {
		if log.covered.From.IsZero() || first.IsZero() {
			continue
		}
		if first.Before(log.covered.From.Add(-slack)) {
			all = append(all, shortfall{log: log.name, atStart: true, edge: log.covered.From, wanted: first})
		}
		if last.After(log.covered.To.Add(slack)) {
			all = append(all, shortfall{log: log.name, edge: log.covered.To, wanted: last})
		}
	}
	return all
}

// MissingAt returns a message for each log that starts more than slack after the given time,
// or ends more than slack before it. Logs that were not provided are skipped.
func (c *Coverage) MissingAt(at time.Time, slack time.Duration) (messages []string) {
	for _, s := range c.shortfalls(at, at, slack) {
		messages = append(messages, s.String()+"; "+s.includeFiles())
	}
	return messages
}

// A Lack is a part of a period that a log does not cover.
type Lack struct {
	Facts   string // see [logscan.Facts]
	Message string
	// Start is when the log starts, if it lacks the beginning of the period.
	Start time.Time
}

// Missing returns the messages of [Coverage.Shortfalls]. It also reports the emptyDays, for which
// the records have no files.
func (c *Coverage) Missing(period logscan.Span, slack time.Duration, now time.Time, emptyDays ...time.Time) (messages []string) {
	for _, lack := range c.Shortfalls(period, slack, now) {
		messages = append(messages, lack.Message)
	}
	if days := c.daysThatMatter(emptyDays, period, slack, now); len(days) > 0 {
		messages = append(messages, describeEmptyDays(days)+"; name later files that have their lines with --records, or choose a period without those days")
	}
	return messages
}

// Shortfalls is like [Coverage.MissingAt] for the period that a user chose with --since and
// --until. The missing files may not exist, so each message also gives the other likely
// explanation, and the flags that select what the logs do cover.
func (c *Coverage) Shortfalls(period logscan.Span, slack time.Duration, now time.Time) (lacks []Lack) {
	// If the period has only one bound, that bound is both its first and its last known time.
	all := c.shortfalls(cmp.Or(period.From, period.To), cmp.Or(period.To, period.From), slack)

	fit := period
	for _, s := range all {
		switch {
		case !s.atStart && (fit.To.IsZero() || s.edge.Before(fit.To)):
			fit.To = s.edge
		case c.mayBeInstallation(s, slack):
			fit.From = c.Records.From
		}
	}
	flags := periodFlags(fit)

	for _, s := range all {
		problem, remedies := s.String(), []string{s.includeFiles()}
		if !s.atStart && s.wanted.After(now) {
			problem += ", which is in the future"
			if !now.After(s.edge.Add(slack)) { // the log is up to date
				remedies = nil
			}
		}

		switch installed := c.mayBeInstallation(s, slack); {
		case installed && flags != "":
			remedies = append(remedies, "if Signet was installed only then, use "+flags)
		case installed:
			remedies = append(remedies, "if Signet was installed only then, choose a later period")
		case !s.atStart && flags != "":
			remedies = append(remedies, "use "+flags)
		case !s.atStart:
			remedies = append(remedies, "choose an earlier period")
		}
		lack := Lack{
			Facts:   logscan.Facts("shortfall", s.log == vaultLogName, s.atStart, s.edge, s.wanted),
			Message: problem + "; " + strings.Join(remedies, ", or "),
		}
		if s.atStart {
			lack.Start = s.edge
		}
		lacks = append(lacks, lack)
	}
	return lacks
}

// recordedUntil returns how far the hash chains reach from the given time without a gap.
func (c *Coverage) recordedUntil(at time.Time, slack time.Duration) time.Time {
	for _, chain := range c.chains {
		if !chain.From.After(at.Add(slack)) && chain.To.After(at) {
			at = chain.To
		}
	}
	return at
}

// mayBeInstallation reports whether a log may start late because Signet did not exist yet.
// That is never certain, because a replica without a records file begins a new hash chain at
// every start.
func (c *Coverage) mayBeInstallation(s shortfall, slack time.Duration) bool {
	return s.atStart && !c.hasOlder && !s.edge.After(c.Records.From.Add(slack))
}

// periodFlags returns the flags that select a period, or "" if the period is empty. It names
// both ends, because --month cannot be combined with either flag.
func periodFlags(period logscan.Span) string {
	from, to := period.From.UTC().Truncate(time.Second), period.To.UTC().Truncate(time.Second)
	since, until := "--since "+from.Format(time.RFC3339), "--until "+to.Format(time.RFC3339)
	switch {
	case from.IsZero():
		return until
	case to.IsZero():
		return since
	case from.Before(to):
		return since + " " + until
	}
	return ""
}
