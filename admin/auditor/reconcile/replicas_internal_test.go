package reconcile

import (
	"testing"
	"time"

	"signet/admin/auditor/logscan"
)

func TestRanUntil(t *testing.T) {
	hour := func(n int) time.Time { return time.Date(2026, 3, 2, n, 0, 0, 0, time.UTC) }
	rep := &replica{
		first:   hour(0),
		pauses:  []logscan.Span{{From: hour(2), To: hour(4)}},
		crashes: []logscan.Span{{From: hour(6), To: hour(8)}},
		last:    hour(10),
		stopped: true,
	}
	for name, c := range map[string]struct {
		at, until int
		stopped   bool
	}{
		"before a stop":       {at: 1, until: 1},
		"after a stop":        {at: 3, until: 2, stopped: true},
		"after a restart":     {at: 5, until: 5},
		"after a crash":       {at: 7, until: 6},
		"after the last stop": {at: 11, until: 10, stopped: true},
	} {
		t.Run(name, func(t *testing.T) {
			if until, stopped := rep.ranUntil(hour(c.at)); !until.Equal(hour(c.until)) || stopped != c.stopped {
				t.Errorf("got %v and %t, want %v and %t", until, stopped, hour(c.until), c.stopped)
			}
		})
	}
}

// Only a crash needs later signatures to excuse it. Here, the replica signs again after the period.
func TestShutDownNeedsNoSignatureInThePeriod(t *testing.T) {
	until := time.Date(2026, 3, 3, 0, 0, 0, 0, time.UTC)
	downtime := []logscan.Span{{From: until.Add(-time.Hour), To: until.AddDate(0, 0, 2)}}
	for name, c := range map[string]struct {
		pauses, crashes []logscan.Span
		want            bool
	}{
		"the replica stopped": {pauses: downtime, want: true},
		"the replica crashed": {crashes: downtime},
	} {
		t.Run(name, func(t *testing.T) {
			rs := newReplicas(&Config{Until: until})
			rs.byName["pod-a"] = &replica{
				first: downtime[0].From, last: downtime[0].To, pauses: c.pauses, crashes: c.crashes,
				origins: map[origin]int{{address: "192.0.2.1"}: 1},
			}
			if got := rs.shutDown(); got != c.want {
				t.Errorf("got %t, want %t", got, c.want)
			}
		})
	}
}
