package reconcile

import (
	"fmt"
	"testing"
)

// Up to the limit, the search finds every ordered selection of keys that includes a ring.
func TestEarlierArrangements(t *testing.T) {
	keys := func(prefix string, n int) (all []signingKey) {
		for i := range n {
			all = append(all, signingKey{name: fmt.Sprint(prefix, i)})
		}
		return all
	}
	for _, c := range []struct{ rings, jwts, removed, want int }{
		{rings: 1, want: 1},
		{rings: 3, want: 3 + 6 + 6},
		{rings: 5, want: 325},
		{rings: 4, jwts: 2, want: 64 * 5},
		{rings: 1, removed: 1, want: 4 + 1}, // the removed key may also have been a JWT key
		{rings: 6, want: maxArrangements},
	} {
		all, complete := arrangement{keys("ring", c.rings), keys("jwt", c.jwts)}.earlier(keys("removed", c.removed))
		if len(all) != c.want || complete != (c.want < maxArrangements) {
			t.Errorf("%+v: got %d arrangements, complete = %t", c, len(all), complete)
		}
	}
}
