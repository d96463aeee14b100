package reconcile_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/reconcile"
	"signet/testutil"
	"signet/testutil/realtest"
)

// A delivery turns the lines of each source into the lines of each file, and loses none.
type delivery func(random *rand.Rand, sources [][]string) (files [][]string)

var deliveries = map[string]delivery{
	"retried": func(random *rand.Rand, sources [][]string) (files [][]string) {
		for _, lines := range sources {
			files = append(files, slices.Concat(retry(random, lines)...))
		}
		return files
	},
	"retried into the next file": func(random *rand.Rand, sources [][]string) (files [][]string) {
		for _, lines := range sources {
			chunks := retry(random, lines)
			midnight := 1 + random.IntN(len(chunks)-1)
			files = append(files, slices.Concat(chunks[:midnight]...), slices.Concat(chunks[midnight:]...))
		}
		return files
	},
	"one file, sent twice": func(_ *rand.Rand, sources [][]string) [][]string {
		return [][]string{slices.Repeat(slices.Concat(sources...), 2)}
	},
	"one file, reversed": func(_ *rand.Rand, sources [][]string) [][]string {
		lines := slices.Concat(sources...)
		slices.Reverse(lines)
		return [][]string{lines}
	},
	"shuffled": func(random *rand.Rand, sources [][]string) [][]string {
		lines := slices.Concat(sources...)
		files := make([][]string, 3)
		for i, line := range random.Perm(len(lines)) {
			files[i%3] = append(files[i%3], lines[line])
		}
		return files
	},
}

// retry splits lines into chunks, of which some arrive late, and some of those twice.
func retry(random *rand.Rand, lines []string) [][]string {
	chunks := slices.Collect(slices.Chunk(lines, 1+random.IntN(5)))
	for i := len(chunks) - 1; i >= 0; i -= 1 + random.IntN(4) {
		chunks = slices.Insert(chunks, i+1+random.IntN(len(chunks)-i), chunks[i])
		if random.IntN(3) > 0 {
			chunks = slices.Delete(chunks, i, i+1)
		}
	}
	return chunks
}

// logOutAndIn lets users log out everywhere and in again, on replicas that restart and whose clocks
// are set back.
func (w *world) logOutAndIn(random *rand.Rand) {
	anyReplica := func() string { return fmt.Sprint("r", 1+random.IntN(2)) }
	for i := range 4 {
		user := fmt.Sprint("user:", i)
		w.issueOn(anyReplica(), "issue", "old "+user, user)
		w.advance(20 * time.Second)
		w.write(anyReplica(), audit.Record{Event: audit.EventRevoked, Kind: "subject", Subject: user})
		w.advance(-time.Duration(random.IntN(3)) * time.Second)
		w.issueOn(anyReplica(), "issue", "new "+user, user)
		w.issueAtOneTime(4)
		w.advance(20 * time.Second)
		if i == 1 {
			w.start("r1")
			w.startWithoutFile("r2")
		}
		w.issueOn(anyReplica(), "refresh_token", "new "+user, user)
	}
}

func TestVerdictDoesNotDependOnDelivery(t *testing.T) {
	seeds := uint64(2)
	if realtest.Soak() {
		seeds = 50
	}

	for name, history := range map[string]misuse{
		"legitimate": {event: noEvent},
		"misused": {want: kinds{reconcile.EndedSession, reconcile.UndeclaredSignature}, event: func(w *world) {
			w.refresh("old user:3", "user:3")
			w.signUndeclared(ring)
		}},
		"a record is removed": {want: kinds{reconcile.BrokenChain}, event: func(w *world) {
			(&night{world: w}).loseRecords(func() { w.write("r1", logoutOfAlice) })
		}},
	} {
		for seed := range seeds {
			random := rand.New(rand.NewPCG(seed, 0))
			w := worldWith(hashedLog, func(w *world) {
				w.logOutAndIn(random)
				history.event(w)
			})
			cfg := w.config()
			want := compare(t, cfg, t.TempDir()).summary
			log := [][]string{strings.Split(strings.TrimSpace(string(w.log())), "\n")}
			records := [][]string{w.chain("r1").Lines, w.chain("r2").Lines}

			for _, kind := range slices.Sorted(maps.Keys(deliveries)) {
				logFiles, recordFiles := deliveries[kind](random, log), deliveries[kind](random, records)
				t.Run(fmt.Sprint(name, "/", kind, "/", seed), func(t *testing.T) {
					cfg.Log.Paths = writeDelivered(t, logFiles, false)
					cfg.Records.Paths = writeDelivered(t, recordFiles, seed%2 == 1)
					got := compare(t, cfg, t.TempDir())
					got.wantKinds(t, kind, history.want...)
					if got.summary.SignatureCounts != want.SignatureCounts || got.summary.VerifiedByHead != want.VerifiedByHead {
						t.Errorf("got  %+v\nwant %+v", got.summary, want)
					}
				})
			}
		}
	}
}

// writeDelivered writes files and returns their paths. A large file begins with padding.
func writeDelivered(t *testing.T, files [][]string, large bool) (paths []string) {
	t.Helper()
	for _, lines := range files {
		if large {
			lines = slices.Concat(padding, lines)
		}
		paths = append(paths, testutil.TempFile(t, "log", strings.Join(lines, "\n")+"\n"))
	}
	return paths
}
