package status_test

import (
	"regexp"
	"strings"
	"testing"
	"time"
)

// summaryText returns the text of the page's summary, without markup.
func summaryText(t *testing.T, state func(now time.Time) replica) string {
	t.Helper()
	_, summary, _ := strings.Cut(string(render(t, state)), `id="summary"`)
	summary, _, _ = strings.Cut(summary, "</section>")
	return strings.Join(strings.Fields(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(summary, " ")), " ")
}

func TestCardShowsNearestKeyEvent(t *testing.T) {
	published := []time.Duration{90*day + 11*time.Hour, 11 * time.Hour} // the second version signs in 13 hours
	for name, c := range map[string]struct {
		first, second []time.Duration // the ages of each ring's versions
		want          string
	}{
		"no published version":        {[]time.Duration{12 * day}, []time.Duration{49 * day}, "Next rotation in 41 days second"},
		"published in the first ring": {published, []time.Duration{49 * day}, "Signing key changes in 13 hours first to version 5"},
		"published in both rings":     {published, []time.Duration{91 * day, 20 * time.Hour}, "Signing key changes in 4 hours second to version 5"},
		"another ring rotates sooner": {published, []time.Duration{90*day - 3*time.Hour}, "Next rotation in 3 hours second"},
		"another ring is overdue":     {[]time.Duration{97 * day}, published, "Next rotation overdue first"},
	} {
		got := summaryText(t, func(now time.Time) replica {
			var r replica
			r.Rings = append(r.Rings, ringState(now, "first", 4, c.first...), ringState(now, "second", 4, c.second...))
			return r
		})
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestRejectionCardSplitsItsTotal(t *testing.T) {
	const want = "Rejected in the last hour 384 requests 356 for failed authentication 28 for other reasons"
	if got := summaryText(t, steadyState); !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
