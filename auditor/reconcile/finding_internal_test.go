package reconcile

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"signet/auditor/vaultlog"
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

func TestHeldRequestCannotBeAcceptedEarly(t *testing.T) {
	t.Parallel()
	for _, held := range []bool{false, true} {
		e := &vaultlog.Entry{ID: "00000000-0000-4000-8000-000000000001", Path: "transit/backup/es", HasResponse: true, Held: held}
		if got := newFinding(Backup, e, "exported").CanBeAcceptedEarly(); got == held {
			t.Errorf("held: %t: got %t", held, got)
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

func TestRequestOutsidePeriodLeavesRoomForItsSender(t *testing.T) {
	const limit = 80
	day := time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)
	s := newRun(Config{Since: day, MaxUnmatched: limit}, secondPass{}).signatures
	s.unmatched.oldRequests = make([]*signRequest, limit)
	admit := func(at time.Time) bool {
		return s.unmatched.admit(&signRequest{loggedRequest: loggedRequest{requestTraits: &requestTraits{}, Time: at}})
	}
	if admit(day.Add(-time.Hour)) || !admit(day.Add(time.Hour)) {
		t.Error("want only the request within the period to be held beyond the limit")
	}
}

// Anyone who can write records can give one a request ID that is already accepted.
func TestWhichFindingsCanBeAccepted(t *testing.T) {
	day := time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)

	for name, test := range map[string]struct {
		finding  Finding
		accepted bool
	}{
		"only a record":    {Finding{RequestID: "a", Record: "records:1"}, false},
		"only Vault's log": {Finding{RequestID: "a", Log: "vault:1"}, true},
		"both logs":        {Finding{RequestID: "a", Record: "records:1", Log: "vault:1"}, true},
		"neither log":      {Finding{RequestID: "a"}, true},
		"no ID":            {Finding{Log: "vault:1"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			fs := newRun(Config{Since: day, Accepted: Acceptances{{ID: "a"}: {}, {ID: ""}: {}}}, secondPass{}).findings
			fs.profile.hasResponses = true
			for _, at := range []time.Time{day.Add(-time.Hour), day.Add(time.Hour)} {
				f := test.finding
				f.Kind, f.Time = UnsignedRecord, at
				fs.add(&f)
			}

			fs.recheckOutOfPeriod(new(notes))
			if before, within := len(fs.outOfPeriod) == 0, fs.counts[UnsignedRecord] == 0; before != test.accepted || within != test.accepted {
				t.Errorf("got accepted %t before the period and %t within it, want %t", before, within, test.accepted)
			}
		})
	}
}

// A finding before the period can reopen the previous day.
func TestOnlyConfirmedMisuseIsKeptOutsidePeriod(t *testing.T) {
	day := time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)
	for kind, hasResponses := range map[Kind]bool{NotEvaluated: true, UndeclaredSignature: false} {
		t.Run(string(kind), func(t *testing.T) {
			fs := newRun(Config{Since: day}, secondPass{}).findings
			fs.profile.hasResponses = hasResponses
			fs.add(&Finding{Kind: kind, Time: day.Add(-time.Hour)})
			fs.recheckOutOfPeriod(new(notes))
			if len(fs.outOfPeriod) > 0 {
				t.Errorf("got %+v, want nothing", fs.outOfPeriod[0])
			}
		})
	}
}

func TestOnlyUnrecordedSignatureIsForeign(t *testing.T) {
	for name, c := range map[string]struct {
		finding Finding
		want    bool
	}{
		"no record":             {Finding{Kind: UndeclaredSignature, isSignature: true}, true},
		"a record that differs": {Finding{Kind: WrongVersion, isSignature: true}, false},
		"no signing request":    {Finding{Kind: UndeclaredSignature}, false},
	} {
		t.Run(name, func(t *testing.T) {
			newRun(Config{OwnRoles: []OwnRole{{Name: "signet-issuer"}}}, secondPass{}).findings.add(&c.finding)
			if c.finding.Foreign != c.want {
				t.Errorf("got %t, want %t", c.finding.Foreign, c.want)
			}
		})
	}
}
