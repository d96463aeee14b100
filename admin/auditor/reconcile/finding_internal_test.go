package reconcile

import (
	"strings"
	"testing"
	"time"

	"signet/admin/auditor/vaultlog"
)

func TestMisuseWithoutResponseIsUnconfirmed(t *testing.T) {
	t.Parallel()
	for _, responded := range []bool{false, true} {
		f := newFinding(UndeclaredSignature, &vaultlog.Entry{HasResponse: responded}, "signed")
		if strings.Contains(f.Description, "unconfirmed") == responded {
			t.Errorf("with a response: %t: got description %q", responded, f.Description)
		}
	}
}

func TestLaterFindingsLeaveRoomForEarlierOnes(t *testing.T) {
	day := time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)
	fs := newRun(Config{Since: day, Until: day.AddDate(0, 0, 1)}, secondPass{}).findings
	fs.outOfPeriod = make([]*Finding, maxFindings)
	fs.add(&Finding{Kind: UndeclaredSignature, Time: day.AddDate(0, 0, 2)})
	fs.add(&Finding{Kind: RoleChanged, Time: day.Add(-time.Hour)})
	if added := fs.outOfPeriod[maxFindings:]; len(added) != 1 || added[0].Kind != RoleChanged {
		t.Errorf("got %v beyond the limit, want only the earlier finding", added)
	}
}
