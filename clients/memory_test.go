package clients

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"
)

// This test does not run in parallel, because it changes GOGC.
func TestConserveMemoryLowersAndRestoresGOGC(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	for usual, want := range map[int]int{200: reloadGCPercent, 10: 10, -1: -1} {
		debug.SetGCPercent(usual)
		done := lowerGOGC(reloadGCPercent, 0)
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

// This test does not run in parallel, because it changes GOGC.
func TestGOGCFallsAsTheRoomFills(t *testing.T) {
	const usual, room = 1000, 32 << 20
	defer debug.SetGCPercent(debug.SetGCPercent(usual))
	current := func() int {
		sample := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		metrics.Read(sample)
		return int(sample[0].Value.Uint64())
	}

	runtime.GC()
	defer lowerGOGC(reloadGCPercent, room)()
	if got := current(); got <= reloadGCPercent {
		t.Errorf("got GOGC=%d with room to spare, want more than %d", got, reloadGCPercent)
	}

	filler := make([]byte, 2*room)
	for deadline := time.Now().Add(time.Minute); current() != reloadGCPercent; runtime.GC() {
		if time.Now().After(deadline) {
			t.Fatalf("got GOGC=%d without room, want %d", current(), reloadGCPercent)
		}
	}
	runtime.KeepAlive(filler)
}
