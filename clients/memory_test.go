package clients

import (
	"runtime/debug"
	"testing"
)

// This test does not run in parallel, because it changes GOGC.
func TestConserveMemoryLowersAndRestoresGOGC(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	for usual, want := range map[int]int{200: reloadGCPercent, 10: 10, -1: -1} {
		debug.SetGCPercent(usual)
		done := lowerGOGC(reloadGCPercent)
		during := debug.SetGCPercent(want)
		done()
		if after := debug.SetGCPercent(usual); during != want || after != usual {
			t.Errorf("GOGC=%d: got %d while parsing and %d afterward, want %d and %d", usual, during, after, want, usual)
		}
	}
}

func TestParseSharesUnchangedClients(t *testing.T) {
	t.Parallel()
	before, _ := parse("clients.yaml", []byte("clients: [{id: same}, {id: edited}]"), Config{}, caReader{}, nil)
	after, _ := parse("clients.yaml", []byte("clients: [{id: edited, dpop: true}, {id: same}]"), Config{}, caReader{}, before.clients)
	for id, want := range map[string]bool{"same": true, "edited": false} {
		if got := after.clients[id].client == before.clients[id].client; got != want {
			t.Errorf("%s: got shared = %t, want %t", id, got, want)
		}
	}
}
