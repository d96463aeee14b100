package logmerge_test

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/admin/auditor/logmerge"
	"signet/admin/auditor/logscan"
	"signet/admin/auditor/records"
)

func TestGapsOnDaysWithoutFiles(t *testing.T) {
	// at returns an hour of March 4, which may lie in another day.
	at := func(hour int) time.Time { return march(4).Add(time.Duration(hour) * time.Hour) }
	between := func(from, to int) logscan.Span { return logscan.Span{From: at(from), To: at(to)} }
	type spans = []logscan.Span
	abbreviate := strings.NewReplacer("2026-03-", "", ":00:00", "h", " has no lines", ":", "between ", "", ", and files are missing for", " on",
		"Vault's audit log", "log", "the log of issuance records", "records")

	for name, c := range map[string]struct {
		period, log logscan.Span // by default, March 4 and all days
		chains      spans
		silences    logmerge.Silences
		empty       []int
		want        []string
	}{
		"every line arrived":       {},
		"silences on other days":   {silences: logmerge.Silences{Log: spans{between(-5, -1)}, Records: spans{between(25, 26)}}},
		"Vault's log is silent":    {silences: logmerge.Silences{Log: spans{between(3, 4)}}, want: []string{"log: 04 03h and 04 04h on 04"}},
		"the records are silent":   {silences: logmerge.Silences{Records: spans{between(-6, 30)}}, want: []string{"records: 03 18h and 05 00h on 04"}},
		"Vault's log ends":         {log: between(-48, 9), want: []string{"log: 04 09h and 05 00h on 04"}},
		"Vault's log starts late":  {log: logscan.Span{From: at(0).Add(time.Second), To: at(48)}, want: []string{"log: 04 00h and 04 00:00:01 on 04"}},
		"only commands fill a gap": {chains: spans{between(-48, 9), between(10, 48)}, want: []string{"records: 04 09h and 05 00h on 04"}},
		"installed on that day":    {period: between(10, 24), log: between(9, 48), chains: spans{between(9, 48)}},
		"the longest gaps are named": {
			silences: logmerge.Silences{Log: spans{between(1, 2), between(3, 5), between(6, 7), between(8, 11)}},
			want:     []string{"log: 04 08h and 04 11h, or 04 03h and 04 05h, or 04 01h and 04 02h, or in 1 shorter gap on 04"},
		},
		"one gap spans two of three days": {
			period: days(3, 7), empty: []int{5, 4, 6, 4}, silences: logmerge.Silences{Log: spans{between(20, 30)}},
			want: []string{"log: 04 20h and 05 06h on 04, 05, 06"},
		},
		"a gap begins in the period's last minute": {
			period: days(3, 4), silences: logmerge.Silences{Log: spans{{From: at(0).Add(-time.Second), To: at(9)}}},
		},
		"a complete day after the period does not excuse the period's last hours": {
			period: days(3, 4), chains: spans{between(-48, -4), between(0, 48)},
			silences: logmerge.Silences{Log: spans{between(-4, 0)}, Records: spans{between(-4, 0)}},
			want:     []string{"log: 03 20h and 04 00h on 04", "records: 03 20h and 04 00h on 04"},
		},
		"a gap begins after the period": {period: days(3, 4), chains: spans{between(-48, 1)}, silences: logmerge.Silences{Log: spans{between(1, 9)}}},
	} {
		t.Run(name, func(t *testing.T) {
			if c.chains == nil {
				c.chains = spans{days(1, 9)}
			}
			if c.empty == nil {
				c.empty = []int{4}
			}
			var empty []time.Time
			for _, day := range c.empty {
				empty = append(empty, march(day))
			}
			replica := records.Replica{Name: "r1", Span: logscan.Span{From: c.chains[0].From, To: march(9)}, Unbroken: c.chains}
			coverage := logmerge.NewCoverage(cmp.Or(c.log, days(1, 9)), []records.Replica{replica})

			var got []string
			for _, message := range coverage.GapsOn(empty, c.silences, cmp.Or(c.period, days(4, 5)), time.Minute, march(20)) {
				problem, _, _ := strings.Cut(message, ";")
				got = append(got, abbreviate.Replace(problem))
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
