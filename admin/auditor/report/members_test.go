package report_test

import (
	"encoding/json"
	"strings"
	"testing"

	"signet/admin/auditor/report"
)

// The scenario of integration/release does not produce these members, so it cannot freeze them.
func TestReleasedOptionalMembers(t *testing.T) {
	for want, value := range map[string]any{
		`"without_head":1`:                       report.Comparison{WithoutHead: 1},
		`"late_retries":{"events":1,"sessions":`: report.Report{LateRetries: report.LateRetries{Events: 1}},
	} {
		t.Run(want, func(t *testing.T) {
			if got, err := json.Marshal(value); err != nil || !strings.Contains(string(got), want) {
				t.Errorf("got %s, %v; want it to contain %s", got, err, want)
			}
		})
	}
}
