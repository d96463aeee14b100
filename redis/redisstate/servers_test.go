package redisstate

import (
	"testing"
	"testing/synctest"
	"time"

	"signet/testutil/expect"
)

func TestPrimariesReplayOnceForEachFaultDuringResharding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		healthy, faulty := &server{}, &server{}
		primaries := []*server{healthy, faulty}
		healthy.trust(0)
		moveSlots := func() (epoch uint64) {
			time.Sleep(time.Second)
			followSlots(primaries, primaries)
			time.Sleep(time.Second)
			return healthy.epoch.Load()
		}

		faulty.distrust()
		replaying := moveSlots()
		expect.Equal(t, "trusted after it may have received faulty slots", healthy.trusted(), false)
		expect.Equal(t, "epoch after more slots have moved", moveSlots(), replaying)

		faulty.distrust()
		moveSlots()
		expect.Equal(t, "a replay from before the second fault counts", healthy.trust(replaying), false)
	})
}
