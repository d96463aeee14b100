package reconcile

import (
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"pgregory.net/rapid"

	"signet/admin/auditor/logscan"
	"signet/admin/auditor/records"
	"signet/audit"
	"signet/testutil/seeded"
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

// The shortcuts that keep the cost linear agree with a search, even for records out of order.
func TestShortcutsAgreeWithSearch(t *testing.T) {
	t.Parallel()
	seeded.Check(t, 200, func(t *rapid.T) {
		rs := newReplicas(&Config{})
		for range 20 {
			var r records.Record
			r.Event, r.Fingerprint = audit.EventClients, 1
			r.Replica = []byte(strconv.Itoa(rapid.IntRange(0, 2).Draw(t, "replica")))
			r.Chain, r.Time = rapid.IntRange(0, 3).Draw(t, "chain"), time.Unix(rapid.Int64Range(1, 6).Draw(t, "time"), 0)
			rep := rs.add(&r)
			for name, other := range rs.byName {
				if got, want := rs.recent[name] != nil, !other.last.Before(r.Time); got != want {
					t.Fatalf("replica %s: got recent = %t, want %t", name, got, want)
				}
			}
			chains := slices.Collect(maps.Values(rep.chains))
			for _, c := range chains {
				want := slices.ContainsFunc(chains, func(other *chain) bool { return other.From.Before(c.From) && other.To.After(c.To) })
				if got := slices.Contains(rep.nestedChains(), c); got != want {
					t.Fatalf("chain %v: got nested = %t, want %t", c.Span, got, want)
				}
			}
		}
	})
}
