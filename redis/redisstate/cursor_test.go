package redisstate

import (
	"encoding/json"
	"testing"

	"signet/testutil/expect"
	"signet/vaultkeys/revocationlog"
)

// A cursor outlasts releases, so this one must keep its meaning. Only it has the time before which a
// full log has ended the server's sessions.
func TestStoredCursor(t *testing.T) {
	const text = `{"position":{"log":"x","segment":1,"write":2,"tag":"t","at":3},"server":"s","evicted":4,"lost":5,"logout_all":6}`
	var c cursor
	if err := json.Unmarshal([]byte(text), &c); err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "cursor", c, cursor{
		Position:  revocationlog.Position{Log: "x", Segment: 1, Write: 2, Tag: "t", At: 3},
		Server:    "s",
		Evicted:   4,
		Lost:      5,
		LogoutAll: 6,
	})
}
