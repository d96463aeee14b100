package reconcile

import (
	"strings"
	"testing"

	"signet/auditor/records"
)

func TestNoRecordsIsNotClean(t *testing.T) {
	t.Parallel()
	r := run{cfg: &Config{}, findings: &findings{}, recordStats: &records.Summary{}}
	if err := r.checkNotEmpty(); err == nil || !strings.Contains(err.Error(), "no issuance record") {
		t.Errorf("got %v, want an error about the missing records", err)
	}
}
