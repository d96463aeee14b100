package tokenlist_test

import (
	"regexp"
	"strings"
	"testing"

	"signet/audit"
	"signet/audit/recordstest"
	"signet/auditor/logscan"
	"signet/auditor/tokenlist"
	"signet/testutil"
	"signet/testutil/expect"
)

// recordsFile writes a record a minute for each letter of history: s for a start, c for a canary
// and x for a stop. A hyphen stands for a lost canary, and a space for silence.
func recordsFile(t *testing.T, replica, history string) string {
	t.Helper()
	events := map[rune]audit.Event{'s': audit.EventStart, 'c': audit.EventCanary, '-': audit.EventCanary, 'x': audit.EventStop}
	chain := recordstest.Chain{Replica: replica}
	for i, letter := range history {
		if letter != ' ' {
			chain.Add(minute(i), audit.Record{Event: events[letter]})
		}
		if letter == '-' {
			chain.Lines = chain.Lines[:len(chain.Lines)-1]
		}
	}
	return testutil.TempFile(t, replica, chain.Text())
}

func TestMissingReplicas(t *testing.T) {
	problem := regexp.MustCompile(`b has no records|b begin at|b end at`)

	for name, c := range map[string]struct {
		history  string
		period   logscan.Span
		unlisted bool
		want     string
	}{
		"complete":               {history: "sccccccc"},
		"absent":                 {want: "b has no records"},
		"absent and unlisted":    {unlisted: true},
		"stopped":                {history: "sccx"},
		"stopped before":         {history: "sccx", period: logscan.Span{From: minute(4)}, want: "b has no records"},
		"newer file lost":        {history: "sccc----", want: "b end at"},
		"lost after a restart":   {history: "scxsc---", want: "b end at"},
		"lost after the period":  {history: "sccc----", period: logscan.Span{To: minute(4)}},
		"a minute short":         {history: "scccccc-"},
		"cut short and unlisted": {history: "sccc----", unlisted: true},
		"started later":          {history: "    sccc"},
		"older file lost":        {history: "----cccc", want: "b begin at"},
		"lost before the period": {history: "----cccc", period: logscan.Span{From: minute(3)}},
		"lost at both ends":      {history: "---cc---", want: "b begin at, b end at"},
	} {
		t.Run(name, func(t *testing.T) {
			source := logscan.Source{Paths: []string{recordsFile(t, "a", "sccccccc"), recordsFile(t, "b", c.history)}}
			expected := []string{"a", "b"}
			if c.unlisted {
				expected = expected[:1]
			}

			summary, err := tokenlist.List(t.Context(), source, tokenlist.Filter{}, c.period, func(*tokenlist.Token) {})
			if err != nil {
				t.Fatal(err)
			}

			var got []string
			for _, message := range summary.Missing(expected, c.period) {
				got = append(got, problem.FindString(message))
			}
			expect.Equal(t, "problems", strings.Join(got, ", "), c.want)
			expect.Equal(t, "breaks", summary.Breaks, 0)
		})
	}
}
