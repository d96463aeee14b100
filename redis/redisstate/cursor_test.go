package redisstate

import (
	"testing"

	"signet/testutil/expect"
	"signet/vaultkeys/revocationlog"
)

// A cursor outlasts releases, so this one must keep its meaning. Only it has the time before which a
// full log has ended the server's sessions.
func TestStoredCursor(t *testing.T) {
	const text = `{"position":{"log":"x","segment":1,"write":2,"tag":"t","at":3},"server":"s","evicted":4,"lost":5,"logout_all":6}`
	expect.Equal(t, "cursor", new(Guard).parseCursor(t.Context(), text), cursor{
		Position:  revocationlog.Position{Log: "x", Segment: 1, Write: 2, Tag: "t", At: 3},
		Server:    "s",
		Evicted:   4,
		Lost:      5,
		LogoutAll: 6,
	})
}
