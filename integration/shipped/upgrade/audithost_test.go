package upgrade_test

import (
	"testing"
	"time"

	"signet/integration/harness"
	"signet/integration/harness/audithost"
	"signet/testutil/expect"
)

const day = 24 * time.Hour

// TestAuditHostUpgradesAndRollsBack checks that neither step opens an accepted day, closes an open
// one or loses an acceptance that was given before the job ran.
func TestAuditHostUpgradesAndRollsBack(t *testing.T) {
	t.Parallel()
	previous, head := harness.PreviousBinary(t), harness.SignetForCommands(t)

	for name, lastNight := range map[string]string{"after the job has run": head, "before the job has run": previous} {
		t.Run(name, func(t *testing.T) {
			h, today, findings := newAuditHost(t)
			yesterday := today.Add(-day)
			h.WantDays(t, previous, yesterday, "open open")
			h.Accept(t, previous, findings[0])
			openID := h.WantDays(t, previous, yesterday, "accepted open")[1].ID
			if openID == "" {
				t.Fatal("the open day has no ID")
			}

			upgraded := h.WantDays(t, head, yesterday, "accepted open")
			expect.Equal(t, "the open day's ID after the upgrade", upgraded[1].ID, openID)
			h.Accept(t, head, findings[2])
			h.WantDays(t, lastNight, today, "accepted open accepted")

			rolledBack := h.WantDays(t, previous, today, "accepted open accepted")
			expect.Equal(t, "the open day's ID after the rollback", rolledBack[1].ID, openID)
			h.Accept(t, previous, findings[1])
			h.WantDays(t, previous, today, "accepted accepted accepted")
			h.WantDays(t, head, today, "accepted accepted accepted")
		})
	}
}

// newAuditHost returns a host with the logs of the three days before last midnight. On each, an
// administrator signed once, with the request ID in findings.
func newAuditHost(t *testing.T) (h audithost.Host, today time.Time, findings []string) {
	t.Helper()
	// An early acceptance reaches back only to yesterday, so the date must not change.
	harness.Eventually(t, 10*time.Minute, "midnight has passed", func() bool {
		return time.Now().Add(-time.Minute).Truncate(day).Equal(time.Now().Add(3 * time.Minute).Truncate(day))
	})
	h, today = audithost.Host{Dir: t.TempDir()}, time.Now().UTC().Truncate(day)
	since := today.Add(-3*day + time.Hour)
	h.Configure(t, since)

	logs := h.NewLogs(t, since)
	for midnight := since.Truncate(day); midnight.Before(today); midnight = midnight.Add(day) {
		findings = append(findings, logs.SignAsAdministrator(t, midnight.Add(12*time.Hour)))
		logs.EndDay(t, midnight)
	}
	logs.Ship(t, today)
	return h, today, findings
}
