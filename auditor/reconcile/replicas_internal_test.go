package reconcile

import (
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"pgregory.net/rapid"

	"signet/audit"
	"signet/auditor/records"
	"signet/testutil/seeded"
)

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
