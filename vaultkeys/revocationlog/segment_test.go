package revocationlog

import (
	"testing"

	"signet/testutil/expect"
)

// A log outlasts releases, so these secrets must keep their meaning. They are the end of a log that
// has used all of its slots, and has dropped an unexpired entry.
func TestStoredSegments(t *testing.T) {
	run(t, func(f *fixture) {
		f.Log = f.open(func(c *Config) { c.Slots = DefaultSlots })
		f.overwrite("1", `{"v":1,"log":"x","n":4097,"writes":[{"tag":"b","at":20,"entries":["token 0 9999999999 sealed"]}]}`)
		f.overwrite("head", `{"v":1,"log":"x","n":4098,"writes":[{"tag":"c","at":30,"entries":["token 0 9999999999 newest"]}],"first":4097,`+
			`"loss":{"last":{"log":"x","segment":2,"write":1,"tag":"a","at":10},"at":7,"expires":9999999999}}`)

		expect.Equal(f.t, "keys", f.keys(), []string{"newest", "sealed"})
		for name, c := range map[string]struct {
			position Position
			want     int64
		}{
			"at the loss":            {Position{Log: "x", Segment: 2, Write: 1, At: 10}, 0},
			"in a later segment":     {Position{Log: "x", Segment: 3, At: 11}, 0},
			"one write earlier":      {Position{Log: "x", Segment: 2, At: 10}, 7},
			"in an earlier one":      {Position{Log: "x", Segment: 1, Write: 5, At: 10}, 7},
			"in another log":         {Position{Log: "y", Segment: 3, At: 11}, 7},
			"before Vault's restore": {Position{Log: "x", Segment: 3, At: 9}, 7},
		} {
			expect.Equal(f.t, "loss for a position "+name, f.Lost(c.position), c.want)
		}
	})
}

func TestStoredBuckets(t *testing.T) {
	run(t, func(f *fixture) {
		f.overwrite("0", `{"v":1,"log":"x","n":0,"writes":[{"tag":"a","at":10,"entries":["token 0 9999999999 frozen"]}]}`)
		f.overwrite("1", `{"v":1,"log":"x","n":1,"writes":[{"tag":"b","at":20000,"entries":["sessions 5 9999999999 merged","session 0 9999999999 s:keep"]},{"tag":"","at":0}]}`)
		f.overwrite("head", `{"v":1,"log":"x","n":2,"writes":[{"tag":"c","at":30000}],"buckets":[[20,9999999999]]}`)

		expect.Equal(f.t, "keys", f.keys(), []string{"frozen", "merged"})
		expect.Equal(f.t, "full buckets", f.fullBuckets(f.Head().segment), 1)
	})
}

func TestExpiredLossIsNone(t *testing.T) {
	run(t, func(f *fixture) {
		f.overwrite("head", `{"v":1,"log":"x","writes":[{"tag":"c"}],"loss":{"last":{"log":"x","segment":2},"at":7,"expires":1}}`)
		f.read()
		expect.Equal(f.t, "loss", f.Lost(Position{Log: "x"}), 0)
	})
}
