package logmerge_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"signet/auditor/logmerge"
	"signet/auditor/logscan"
	"signet/auditor/records"
)

// hours returns a span on 1 March 2026. Hour zero leaves that end unbounded.
func hours(from, to int) logscan.Span { return logscan.Span{From: hour(from), To: hour(to)} }

func hour(n int) time.Time {
	if n == 0 {
		return time.Time{}
	}
	return time.Date(2026, 3, 1, n, 0, 0, 0, time.UTC)
}

func TestMissingPeriod(t *testing.T) {
	const (
		starts    = "the log of issuance records starts at 10 and does not cover 08; include the older files"
		ends      = "the log of issuance records ends at 12 and does not cover 14"
		newer     = "; include the newer files, or "
		installed = ", or if Signet was installed only then, "
		future    = ", which is in the future"
	)

	abbreviate := strings.NewReplacer("2026-03-01 ", "", "2026-03-01T", "", ":00:00Z", "", ":00:00 UTC", "")
	// The records cover the hours from 10 to 12.
	for name, c := range map[string]struct {
		period, log logscan.Span
		olderNote   string
		now         int
		want        []string
	}{
		"unbounded":           {now: 20},
		"covered":             {period: hours(10, 12), now: 20},
		"starts early":        {period: hours(8, 11), now: 20, want: []string{starts + installed + "use --since 10 --until 11"}},
		"only an early start": {period: hours(8, 0), now: 20, want: []string{starts + installed + "use --since 10"}},
		"older records exist": {period: hours(8, 11), olderNote: "rotated", now: 20, want: []string{starts}},
		"entirely before":     {period: hours(8, 9), now: 20, want: []string{starts + installed + "choose a later period"}},
		"only an early end":   {period: hours(0, 8), now: 20, want: []string{starts + installed + "choose a later period"}},
		"ends late":           {period: hours(11, 14), now: 20, want: []string{ends + newer + "use --since 11 --until 12"}},
		"entirely after":      {period: hours(13, 14), now: 20, want: []string{ends + newer + "choose an earlier period"}},
		"only a late start":   {period: hours(14, 0), now: 20, want: []string{ends + newer + "choose an earlier period"}},
		"future, current log": {period: hours(0, 14), now: 12, want: []string{ends + future + "; use --until 12"}},
		"future, stale log":   {period: hours(0, 14), now: 13, want: []string{ends + future + newer + "use --until 12"}},
		"longer at both ends": {period: hours(8, 14), now: 20, want: []string{
			starts + installed + "use --since 10 --until 12", ends + newer + "use --since 10 --until 12",
		}},
		"Vault's log ends first": {period: hours(0, 14), log: hours(9, 11), now: 20, want: []string{
			"Vault's audit log ends at 11 and does not cover 14" + newer + "use --until 11", ends + newer + "use --until 11",
		}},
		"Vault's log starts after the installation": {period: hours(8, 12), log: hours(11, 12), now: 20, want: []string{
			"Vault's audit log starts at 11 and does not cover 08; include the older files", starts + installed + "use --since 10 --until 12",
		}},
	} {
		coverage := logmerge.NewCoverage(c.log, []records.Replica{{Name: "r1", Span: hours(10, 12), OlderRecordsNote: c.olderNote}})
		var got []string
		for _, message := range coverage.Missing(c.period, time.Minute, hour(c.now)) {
			got = append(got, abbreviate.Replace(message))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// `signet audit trace` has no period flags to suggest.
func TestShortfallsHaveDistinctFacts(t *testing.T) {
	t.Parallel()
	facts := map[string]bool{}
	for _, covered := range []logscan.Span{days(3, 4), days(2, 5)} {
		coverage := logmerge.NewCoverage(covered, []records.Replica{{Name: "r1", Span: covered}})
		for _, lack := range coverage.Shortfalls(days(1, 9), time.Minute, march(20)) {
			facts[lack.Facts] = true
		}
	}
	if len(facts) != 8 {
		t.Errorf("got %v, want different facts for each log, end and time", facts)
	}
}

func TestMissingAt(t *testing.T) {
	coverage := logmerge.Coverage{Log: hours(10, 12)}
	for at, want := range map[int]string{
		8:  "Vault's audit log starts at 2026-03-01 10:00:00 UTC and does not cover 2026-03-01 08:00:00 UTC; include the older files",
		11: "",
		14: "Vault's audit log ends at 2026-03-01 12:00:00 UTC and does not cover 2026-03-01 14:00:00 UTC; include the newer files",
	} {
		if got := strings.Join(coverage.MissingAt(hour(at), time.Minute), "\n"); got != want {
			t.Errorf("hour %d: got %q, want %q", at, got, want)
		}
	}
}

func march(day int) time.Time { return time.Date(2026, 3, day, 0, 0, 0, 0, time.UTC) }

func days(from, to int) logscan.Span { return logscan.Span{From: march(from), To: march(to)} }

func TestDaysWithoutFiles(t *testing.T) {
	for name, c := range map[string]struct {
		chain logscan.Span
		empty int
		want  string // the start of the only message
	}{
		"within an unbroken chain": {days(1, 9), 4, "files are missing for 2026-03-04;"},
		"the period's first day":   {days(1, 9), 3, "files are missing for 2026-03-03;"},
		"the day after":            {days(1, 6), 6, ""},
		"the day after a gap":      {days(1, 5), 6, "files are missing for 2026-03-06;"},
		"before the installation":  {days(4, 9), 3, "the log of issuance records starts at"},
	} {
		t.Run(name, func(t *testing.T) {
			replica := records.Replica{Name: "r1", Span: logscan.Span{From: c.chain.From, To: march(9)}, Unbroken: []logscan.Span{c.chain}}
			coverage := logmerge.NewCoverage(days(1, 9), []records.Replica{replica})
			got := coverage.Missing(days(3, 6), time.Minute, march(20), march(c.empty), march(c.empty))
			if len(got) != min(len(c.want), 1) || !strings.HasPrefix(strings.Join(got, ""), c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestOtherShortfallsHideNoDayWithoutFiles(t *testing.T) {
	for name, c := range map[string]struct {
		log    logscan.Span
		chains []logscan.Span
		empty  int
	}{
		"the log starts late":                {days(4, 9), []logscan.Span{days(1, 9)}, 5},
		"the log ends early":                 {days(1, 5), []logscan.Span{days(1, 9)}, 3},
		"the chain resumes after the period": {days(1, 9), []logscan.Span{days(1, 5), days(7, 9)}, 6},
	} {
		t.Run(name, func(t *testing.T) {
			coverage := logmerge.NewCoverage(c.log, []records.Replica{{Name: "r1", Span: days(1, 9), Unbroken: c.chains}})
			got := strings.Join(coverage.Missing(days(3, 6), time.Minute, march(20), march(c.empty)), "\n")
			if want := "files are missing for " + march(c.empty).Format(time.DateOnly); !strings.Contains(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

func TestStoppedReplicaNeedsNoFilesAfterThePeriod(t *testing.T) {
	coverage := logmerge.NewCoverage(days(1, 9), []records.Replica{
		{Name: "running", Span: days(1, 9), Unbroken: []logscan.Span{days(1, 9)}},
		{Name: "stopped", Span: days(2, 4), Unbroken: []logscan.Span{days(2, 4)}},
	})
	if got := coverage.Missing(days(3, 6), time.Minute, march(20), march(6)); len(got) > 0 {
		t.Errorf("got %q, want nothing missing", got)
	}
}
