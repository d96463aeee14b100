package report_test

import (
	"testing"
	"time"

	"signet/admin/auditor/ledger"
	"signet/admin/auditor/report"
)

// A report without records has no end, but the results remember what the records showed.
func TestReportWithoutEndShowsOpenDays(t *testing.T) {
	t.Parallel()
	var r report.Report
	r.SetDays([]*ledger.Day{{From: time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC), State: ledger.Open}}, nil)
	if r.Days.Open != 1 {
		t.Errorf("got %+v, want one open day", r.Days)
	}
}
