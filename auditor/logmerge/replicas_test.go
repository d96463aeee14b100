package logmerge_test

import (
	"strings"
	"testing"

	"signet/audit"
	"signet/auditor/logmerge"
	"signet/auditor/logscan"
	"signet/auditor/records"
	"signet/internal/humanize"
	"signet/testutil/expect"
)

func replicaWith(name string, chains ...logscan.Span) records.Replica {
	return records.Replica{Name: name, Span: logscan.Span{From: chains[0].From, To: chains[len(chains)-1].To}, Unbroken: chains}
}

func TestReplicasInPeriod(t *testing.T) {
	const commands = "host" + audit.CommandsSuffix
	coverage := logmerge.NewCoverage(logscan.Span{}, []records.Replica{
		replicaWith("always", hours(1, 20)),
		replicaWith("early", hours(1, 5)),
		replicaWith("late", hours(15, 20)),
		replicaWith("paused", hours(1, 5), hours(15, 20)),
		replicaWith(commands, hours(1, 20)),
	})
	expected := []string{"always", "early", "late", "paused", "never"}
	shorten := strings.NewReplacer(humanize.TimeWithZone(hour(5)), "05", humanize.Time(hour(15)), "15")

	for name, c := range map[string]struct {
		period                 logscan.Span
		wantActive, wantAbsent string
	}{
		"all time":           {hours(0, 0), "always, early until 05, late from 15, paused", "never"},
		"no start":           {hours(0, 4), "always, early, paused", "late never"},
		"no end":             {hours(16, 0), "always, late, paused", "early never"},
		"between two chains": {hours(8, 12), "always", "early late paused never"},
		"after all records":  {hours(21, 22), "none in the period", "always early late paused never"},
	} {
		t.Run(name, func(t *testing.T) {
			absent := coverage.Absent(expected, c.period)

			expect.Equal(t, "active", shorten.Replace(coverage.ReplicasString(c.period)), c.wantActive)
			expect.Equal(t, "absent", strings.Join(absent, " "), c.wantAbsent)
			expect.Equal(t, "messages", len(coverage.MissingReplicas(expected, c.period)), len(absent))
		})
	}
}
