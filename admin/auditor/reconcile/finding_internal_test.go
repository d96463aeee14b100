package reconcile

import (
	"strconv"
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

func TestFindingsLeaveRoomForOtherSenders(t *testing.T) {
	fs := newRun(Config{}, secondPass{}).findings
	from := func(address string) {
		fs.add(&Finding{Kind: UndeclaredSignature, Principal: vaultlog.Principal{RemoteAddress: address}})
	}
	fs.kept[UndeclaredSignature] = make([]*Finding, maxFindings-1)
	for _, address := range []string{"replica", "replica", "attacker", "attacker"} {
		from(address)
	}
	if added := fs.kept[UndeclaredSignature][maxFindings:]; len(added) != 1 || added[0].Principal.RemoteAddress != "attacker" {
		t.Errorf("got %v beyond the limit, want only the attacker's first finding", added)
	}
	for i := range 3000 {
		from(strconv.Itoa(i))
	}
	if n := len(fs.kept[UndeclaredSignature]) - maxFindings; n != 2500 {
		t.Errorf("got %d findings beyond the limit, want 2500", n)
	}
}
