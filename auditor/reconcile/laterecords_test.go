package reconcile_test

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/reconcile"
	"signet/testutil"
)

// configForLargeFile returns w's configuration, with each log beyond the part of its file
// that is inspected when it is opened.
func configForLargeFile(t *testing.T, w *world, recordFiles ...[]string) reconcile.Config {
	t.Helper()
	padding := strings.Repeat("x", 1<<20) + "\n"
	cfg := w.config()
	cfg.Log.Paths = []string{testutil.TempFile(t, "audit.log", padding+string(w.log()))}
	cfg.Records.Paths = nil
	for _, lines := range recordFiles {
		cfg.Records.Paths = append(cfg.Records.Paths, testutil.TempFile(t, "records", padding+strings.Join(lines, "\n")+"\n"))
	}
	return cfg
}

// withRetry returns a copy of lines in which an early record is late.
func withRetry(lines []string) []string {
	lines = slices.Clone(lines)
	lines[3], lines[4] = lines[4], lines[3]
	return lines
}

var logoutOfAlice = audit.Record{Event: audit.EventRevoked, Kind: "subject", Subject: "user:alice", ClientID: "login"}

// A shipper's retry delivers a revocation after the token that follows it.
func TestLateRevocation(t *testing.T) {
	for name, test := range map[string]struct {
		afterward func(*world) (overtaking audit.Record)
		want      kinds
	}{
		"the user logs in again": {afterward: func(w *world) audit.Record {
			login := w.issueForSession("issue", "s2", "user:alice")
			w.advance(30 * time.Second)
			w.refresh("s2", "user:alice")
			return login
		}},
		"the revoked session is used": {want: kinds{reconcile.EndedSession}, afterward: func(w *world) audit.Record {
			w.advance(30 * time.Second)
			return w.refresh("s1", "user:alice")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			var overtaking audit.Record
			w := worldWith(unhashedLog, func(w *world) {
				w.write("r1", logoutOfAlice)
				overtaking = test.afterward(w)
			})
			lines := w.chain("r1").Lines
			from := slices.IndexFunc(lines, func(l string) bool { return strings.Contains(l, `"revoked"`) })
			to := slices.IndexFunc(lines, func(l string) bool { return strings.Contains(l, overtaking.JTI) }) + 2
			late := slices.Concat(lines[:from], lines[from+1:to], lines[from:from+1], lines[to:])
			w.start("r3")
			shared := slices.Concat(withRetry(w.chain("r2").Lines), w.chain("r3").Lines)
			cfg := configForLargeFile(t, w, shared, late)

			compare(t, cfg, t.TempDir()).wantKinds(t, name, test.want...)
			if !notesDisorder(t, cfg) {
				t.Error("no note says that the records could not be sorted")
			}
		})
	}
}

// A login follows a logout in the chain, but has an earlier time. No delivery may change their order.
func TestChainOutranksClock(t *testing.T) {
	for name, stepBack := range map[string]time.Duration{"concurrent requests": 100 * time.Millisecond, "clock set back": 2 * time.Second} {
		t.Run(name, func(t *testing.T) {
			w := worldWith(unhashedLog, func(w *world) {
				w.write("r1", logoutOfAlice)
				w.advance(-stepBack)
				w.issueForSession("issue", "s2", "user:alice")
				w.advance(30 * time.Second)
				w.refresh("s2", "user:alice")
			})
			lines := w.chain("r1").Lines
			reversed := slices.Clone(lines)
			slices.Reverse(reversed)
			for delivery, files := range map[string][][]string{
				"retried":      {withRetry(lines)},
				"repeated":     {slices.Repeat(lines, 2)},
				"newest first": {reversed},
				"small files":  slices.Collect(slices.Chunk(lines, 3)),
			} {
				compare(t, configForLargeFile(t, w, append(files, w.chain("r2").Lines)...), t.TempDir()).wantKinds(t, delivery)
			}
		})
	}
}

// A shipper's chunks begin and end anywhere, even among the records of one batch, which have the
// same time.
func TestShuffledChunks(t *testing.T) {
	for seed := range uint64(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))

			var want kinds
			w := worldWith(hashedLog, func(w *world) {
				w.logsHeads = seed%4 < 2
				w.write("r1", logoutOfAlice)
				w.issueForSession("issue", "s2", "user:alice")
				w.advance(30 * time.Second)
				w.issueAtOneTime(12)
				w.refresh("s2", "user:alice")
				if seed%2 == 1 {
					w.refresh("s1", "user:alice")
					want = kinds{reconcile.EndedSession}
				}
			})

			chunks := slices.Collect(slices.Chunk(w.chain("r1").Lines, 2+random.IntN(8)))
			chunks = append(chunks, chunks[random.IntN(len(chunks))])
			random.Shuffle(len(chunks), func(i, j int) { chunks[i], chunks[j] = chunks[j], chunks[i] })
			got := compare(t, configForLargeFile(t, w, slices.Concat(chunks...), w.chain("r2").Lines), t.TempDir())

			got.ignoringHeads().wantKinds(t, "shuffled", want...)
			if inOrder := w.compare(t).summary; got.summary.VerifiedByHead != inOrder.VerifiedByHead {
				t.Errorf("heads verified %d batches, want %d", got.summary.VerifiedByHead, inOrder.VerifiedByHead)
			}
		})
	}
}

// issueAtOneTime issues a batch of n tokens whose intent records share a time, as a replica's do.
func (w *world) issueAtOneTime(n int) {
	chain := w.chain("r1")
	b := &batch{replica: "r1", ring: ring}
	first := chain.Seq + 1
	for range n {
		token := w.newToken(ring)
		token.Batch = first
		b.items = append(b.items, chain.Add(w.now, token))
	}
	w.sign(b)
	w.recordOutcome(b, audit.OutcomeIssued)
}

// Replicas that share a file take turns, which needs no temporary space.
func TestSharedFileIsNotCopied(t *testing.T) {
	w := newWorld(unhashedLog)
	w.start("r1")
	w.start("r2")
	for range 3 {
		w.advance(time.Second)
		w.issueTokens("r1", ring, 1)
		w.issueTokens("r2", ring, 1)
	}
	if notesDisorder(t, configForLargeFile(t, w, slices.Concat(w.chain("r1").Lines, w.chain("r2").Lines))) {
		t.Error("the records were taken to be out of order")
	}
}

func TestRetryOfTornRecordIsLate(t *testing.T) {
	w := worldWith(unhashedLog, noEvent)
	lines := w.chain("r1").Lines
	torn := lines[3][:len(lines[3])/2]
	retried := slices.Concat(lines[:3], []string{torn}, lines[4:], lines[3:4])
	compare(t, configForLargeFile(t, w, retried, w.chain("r2").Lines), t.TempDir()).wantKinds(t, "a complete retry")
}

// notesDisorder reports whether a run that cannot sort says that it needed to.
func notesDisorder(t *testing.T, cfg reconcile.Config) bool {
	t.Helper()
	cfg.TempDir = filepath.Join(t.TempDir(), "missing")
	result, err := reconcile.Run(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Contains(strings.Join(result.Summary.Notes, "\n"), "set TMPDIR")
}
