package report_test

import (
	"regexp"
	"strings"
	"testing"

	"signet/auditor/report"
)

var sanitized = map[string]string{
	"=1+1":        "'=1+1",
	" =1":         " '=1",
	"x;=1+1;":     "x;'=1+1;",
	"x;;+1;-1;@a": "x;;'+1;'-1;'@a",
	`x;" =1"`:     `x;" '=1"`,
	"x\t=1":       `x\u0009=1`,
	"a-b;c=d @e":  "a-b;c=d @e",
	"":            "",
}

func TestSanitize(t *testing.T) {
	for value, want := range sanitized {
		t.Run(value, func(t *testing.T) {
			if got := report.Sanitize(value); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

func FuzzSanitizeStartsNoFormula(f *testing.F) {
	for value := range sanitized {
		f.Add(value)
	}
	formula := regexp.MustCompile(`(^|[;\t\r\n]) *[-=+@]`)
	f.Fuzz(func(t *testing.T, value string) {
		if got := report.Sanitize(value); formula.MatchString(strings.ReplaceAll(got, `"`, "")) {
			t.Errorf("Sanitize(%q) = %q, which can start a formula", value, got)
		}
	})
}
