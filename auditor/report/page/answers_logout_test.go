package page_test

import (
	"testing"

	"signet/audit"
	"signet/auditor/report"
	"signet/auditor/report/page"
	"signet/testutil/expect"
)

func TestLogoutIsNoKeyRevocation(t *testing.T) {
	key := report.RevokedKey{Ring: rings[0], Version: 1, Time: startTime}
	first := report.RevokedKey{Ring: "refresh", Version: 1, Time: startTime, Logout: true}
	together := report.RevokedKey{Ring: "refresh", Version: 2, Time: startTime, Logout: true}
	later := report.RevokedKey{Ring: "refresh", Version: 2, Time: startTime.Add(hour), Logout: true}
	for name, c := range map[string]struct {
		revoked []report.RevokedKey
		want    string
	}{
		"one version":        {[]report.RevokedKey{first}, "1 logout of all users"},
		"two versions":       {[]report.RevokedKey{first, together}, "1 logout of all users"},
		"two logouts":        {[]report.RevokedKey{first, later}, "2 logouts of all users"},
		"beside a key":       {[]report.RevokedKey{first, key}, "1 key version was revoked; 1 logout of all users"},
		"not in Vault's log": {nil, "1 logout of all users was requested"},
	} {
		t.Run(name, func(t *testing.T) {
			r := reportWithRecords(audit.Record{Event: audit.EventCommand, Kind: audit.SessionsRevokeAll})
			r.Keys.Revoked, r.Summary.RevokedKeys = c.revoked, uint64(len(c.revoked))

			verdict := page.Verdict(r)

			expect.Equal(t, "verdict", verdict[len(verdict)-1], "To review: "+c.want+".")
		})
	}
}
