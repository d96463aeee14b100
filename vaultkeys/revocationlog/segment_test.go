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

		expect.Equal(f.t, "keys", f.keysAfter(Position{}), []string{"sealed", "newest"})
		expect.Equal(f.t, "position", f.read().Position(), Position{Log: "x", Segment: 4098, Tag: "c", At: 30})
		expect.Equal(f.t, "loss", f.read().segment.Loss, loss{
			Last:    Position{Log: "x", Segment: 2, Write: 1, Tag: "a", At: 10},
			At:      7,
			Expires: 9999999999,
		})
	})
}
