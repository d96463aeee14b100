package docs_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"signet/testutil"
	"signet/testutil/doctest"
)

// TestRunbooks checks that operations.md has a runbook for each alert, in the section for
// the alert's severity. It also checks that every runbook belongs to an existing alert.
func TestRunbooks(t *testing.T) {
	t.Parallel()
	alerts := string(testutil.ReadFile(t, "../../../deploy/prometheus/alerts.yaml"))
	want := map[string][]string{}
	for _, m := range regexp.MustCompile(`(?s)- alert: (\w+).*?labels: \{severity: (\w+)\}`).FindAllStringSubmatch(alerts, -1) {
		want[m[2]] = append(want[m[2]], m[1])
	}
	for severity, title := range map[string]string{"page": "Paging alerts", "ticket": "Non-paging alerts"} {
		got := doctest.Read(t, "docs/operations.md").Section(t, title).Headings()
		slices.Sort(got)
		slices.Sort(want[severity])
		if len(got) == 0 || !slices.Equal(got, want[severity]) {
			t.Errorf("%s: got runbooks %q, want %q", title, got, want[severity])
		}
	}
}

// A search for a symptom finds its runbook only if the runbook uses the alert's words.
func TestRunbooksBeginWithSymptom(t *testing.T) {
	t.Parallel()
	page := doctest.Read(t, "docs/operations.md")
	rules := regexp.MustCompile(`\{\{.*?\}\}`).ReplaceAllString(doctest.Read(t, "deploy/prometheus/alerts.yaml").Text, "")
	alerts := regexp.MustCompile(`- alert: (\w+)(?s:.*?)summary: (.*)`).FindAllStringSubmatch(rules, -1)
	if len(alerts) == 0 {
		t.Fatal("found no alerts")
	}

	for _, alert := range alerts {
		name, summary := alert[1], alert[2]
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			opening, _, _ := strings.Cut(page.Section(t, name).Text, ". ")
			words := regexp.MustCompile(`\w{4,}`).FindAllString(strings.ToLower(summary), -1)

			missing := slices.DeleteFunc(slices.Clone(words), func(word string) bool {
				return strings.Contains(strings.ToLower(opening), word)
			})

			if 3*len(missing) > 2*len(words) {
				t.Errorf("the first sentence, %q, lacks the summary's words %q", strings.TrimSpace(opening), missing)
			}
		})
	}
}
