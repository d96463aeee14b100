package reconcile

import (
	"cmp"
	"testing"
	"time"

	"signet/auditor/vaultlog"
	"signet/testutil/expect"
)

func januaryAt(day, hour int) time.Time { return time.Date(2026, 1, day, hour, 0, 0, 0, time.UTC) }

// acceptingOn returns a run for January 2 and 3, with an acceptance for each of the days.
func acceptingOn(id string, kind Kind, days ...int) *run {
	cfg := Config{Since: januaryAt(2, 0), Until: januaryAt(4, 0), Accepted: Acceptances{}}
	for _, day := range days {
		cfg.Accepted[ScopeOf(id, kind, januaryAt(day, 0))] = Acceptance{}
	}
	return newRun(cfg, secondPass{})
}

func TestAcceptanceCoversOneKindOnOneDay(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		finding Finding
		days    []int
		want    bool
	}{
		"its day":                {Finding{Time: januaryAt(2, 12)}, []int{2}, true},
		"another day":            {Finding{Time: januaryAt(3, 0)}, []int{2}, false},
		"another kind":           {Finding{Time: januaryAt(2, 12), Kind: BrokenAnchor}, []int{2}, false},
		"no time":                {Finding{}, []int{3}, true},
		"no time, other periods": {Finding{}, []int{1, 4}, false},
		"misdated":               {Finding{Time: januaryAt(20, 0)}, []int{2}, true},
		"one of two days":        {Finding{Time: januaryAt(2, 12), Last: januaryAt(3, 12)}, []int{2}, false},
		"both days":              {Finding{Time: januaryAt(2, 12), Last: januaryAt(3, 12)}, []int{2, 3}, true},
		"lasts beyond the end":   {Finding{Time: januaryAt(3, 12), Last: januaryAt(4, 1)}, []int{3}, true},
	} {
		t.Run(name, func(t *testing.T) {
			f := c.finding
			f.RequestID, f.Kind = "a", cmp.Or(f.Kind, NotEvaluated)
			_, got := acceptingOn("a", NotEvaluated, c.days...).cfg.acceptanceOf(&f)
			expect.Equal(t, "accepted", got, c.want)
		})
	}
}

func TestLogRawIsAFindingOnEachDay(t *testing.T) {
	t.Parallel()
	r := acceptingOn(logRawID, AuditDeviceChanged, 2)
	x := exposures{cfg: r.cfg, findings: r.findings, found: map[Scope]*Finding{}}
	for _, at := range []time.Time{januaryAt(2, 1), januaryAt(2, 2), januaryAt(3, 1), januaryAt(3, 2)} {
		x.evaluateEntry(&vaultlog.Entry{Time: at, HasRawToken: true})
	}
	x.finish(t.Context(), new(notes))
	expect.Equal(t, "accepted findings", r.findings.numAccepted, 1)
	expect.Equal(t, "open findings", r.findings.counts[AuditDeviceChanged], 1)
}

func TestOnlyFactsAboutKeysAreUndated(t *testing.T) {
	t.Parallel()
	for id, undated := range map[string]bool{
		"import:es": true, "restore:es": true, "backup:es": true, "key_config:es": true,
		"log_raw": false, "jti:backup:es": false, "token:00": false, "salt:a": false, "anchors:a": false,
	} {
		expect.Equal(t, id+" is undated", ScopeOf(id, Backup, januaryAt(2, 0)) == Scope{ID: id}, undated)
	}
}
