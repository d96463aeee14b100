package report_test

import (
	"testing"
	"time"

	"signet/auditor/logscan"
	"signet/auditor/records"
	"signet/auditor/report"
	"signet/auditor/vaultlog"
)

func TestOnlyPeriodBreaks(t *testing.T) {
	t.Parallel()
	day := func(n int) time.Time { return time.Date(2026, 3, n, 0, 0, 0, 0, time.UTC) }

	for name, test := range map[string]struct {
		first, at time.Time
		intactTo  time.Time // the record before the break
		gap       logscan.Span
		want      int
	}{
		"before":                      {at: day(9)},
		"just before":                 {at: day(10).Add(-time.Second), want: 1},
		"within":                      {at: day(15), want: 1},
		"undated":                     {want: 1},
		"after":                       {at: day(22), intactTo: day(21)},
		"the loss begins within":      {at: day(22), intactTo: day(19), want: 1},
		"the loss begins just after":  {at: day(22), intactTo: day(20).Add(time.Second), want: 1},
		"several, of which one is in": {first: day(19), at: day(22), intactTo: day(21), want: 1},
		"its gap ends within":         {at: day(9), gap: logscan.Span{From: day(9), To: day(11)}, want: 1},
	} {
		c := report.New(report.Config{Since: day(10), Until: day(20), Now: day(30), OnlyPeriodBreaks: true})
		c.Problem(records.Problem{Kind: records.BrokenChain, Replica: "r1", First: test.first, Time: test.at})
		c.Finish(&vaultlog.Stats{}, &records.Summary{Replicas: []records.Replica{{
			Name:     "r1",
			Gaps:     []records.Gap{{Span: test.gap}},
			Unbroken: []logscan.Span{{From: day(1), To: test.intactTo}, {From: test.at, To: day(23)}},
		}}})
		if got := c.Report().Coverage.Breaks.Count; got != test.want {
			t.Errorf("%s: got %d breaks, want %d", name, got, test.want)
		}
	}
}

func TestLaterProblemsThatCount(t *testing.T) {
	t.Parallel()
	day := func(n int) time.Time { return time.Date(2026, 3, n, 0, 0, 0, 0, time.UTC) }
	gap := func(n int) records.Gap { return records.Gap{Span: logscan.Span{From: day(n), To: day(n + 1)}} }

	for name, test := range map[string]struct {
		until          time.Time
		gaps           []records.Gap
		problems, want int
	}{
		"no gap in the period":  {until: day(20), gaps: []records.Gap{gap(25)}, problems: 1},
		"the first of two gaps": {until: day(20), gaps: []records.Gap{gap(15), gap(25)}, problems: 1, want: 1},
		"the period has no end": {problems: 1, want: 1},
		"too many to hold":      {until: day(20), problems: 100_001, want: 1},
	} {
		t.Run(name, func(t *testing.T) {
			c := report.New(report.Config{Since: day(10), Until: test.until, Now: day(30), OnlyPeriodBreaks: true})
			for range test.problems {
				c.Problem(records.Problem{Kind: records.DamagedLog, Time: day(22)})
			}

			c.Finish(&vaultlog.Stats{}, &records.Summary{Replicas: []records.Replica{{Name: "r1", Gaps: test.gaps}}})
			if got := c.Report().Coverage.Breaks.Count; got != test.want {
				t.Errorf("got %d breaks, want %d", got, test.want)
			}
		})
	}
}
