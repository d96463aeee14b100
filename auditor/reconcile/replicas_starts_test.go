package reconcile_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/vaultkeys/mackeys"
)

// worldWithStarts returns a world in which pods with the given number of names run one after
// another, each at its own address.
func worldWithStarts(starts, names int) *world {
	w := newWorld(hashedLog)
	for i := range starts {
		name := fmt.Sprint("pod-", i%names)
		login := vaultlogtest.Identity{Accessor: fmt.Sprint(i), Address: fmt.Sprintf("10.1.%d.%d", i/256, i%256)}
		w.logins = map[string]vaultlogtest.Identity{name: login}
		w.startWithoutFile(name)
		w.write(name, audit.Record{Event: audit.EventClients, Kind: "loaded", Fingerprint: 1})
		w.logIn("auth/approle/login", login)
		w.write(name, audit.Record{Event: audit.EventDerived, Ring: macKey, KeyVersion: 1, RequestID: w.derive(macKey, mackeys.Label)})
		w.lastEntry().sender = login
		w.issueCanary(name, ring)
		w.write(name, audit.Record{Event: audit.EventStop})
		w.advance(time.Second)
	}
	return w
}

// This test is not parallel, because it counts the allocations of the whole process.
func TestCostIsLinearInStarts(t *testing.T) {
	bytesPerStart := func(starts int) uint64 {
		cfg := worldWithStarts(starts, starts).config()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		compare(t, cfg, t.TempDir()).wantKinds(t, "legitimate starts")
		runtime.ReadMemStats(&after)
		return (after.TotalAlloc - before.TotalAlloc) / uint64(starts)
	}
	if few, many := bytesPerStart(500), bytesPerStart(2000); many > few*5/4 {
		t.Errorf("got %d bytes for each of many starts, and %d for each of a few", many, few)
	}
}

func BenchmarkStarts(b *testing.B) {
	for _, starts := range []int{2000, 20_000} {
		for _, names := range []int{1, starts} {
			b.Run(fmt.Sprintf("starts=%d/names=%d", starts, names), func(b *testing.B) {
				w := worldWithStarts(starts, names)
				for b.Loop() {
					b.StopTimer()
					cfg := w.config()
					b.StartTimer()
					compare(b, cfg, b.TempDir())
				}
			})
		}
	}
}
