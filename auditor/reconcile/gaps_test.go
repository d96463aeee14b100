package reconcile_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/reconcile"
)

// signFor lets a replica sign a canary every 30 seconds.
func (n *night) signFor(replica string, d time.Duration) {
	for range d / (30 * time.Second) {
		n.advance(30 * time.Second)
		n.issueCanary(replica, ring)
	}
}

// loseRecords discards the records that play writes.
func (n *night) loseRecords(play func()) {
	kept := map[string]int{}
	for name, chain := range n.chains {
		kept[name] = len(chain.Lines)
	}
	play()
	for name, chain := range n.chains {
		chain.Lines = chain.Lines[:kept[name]]
	}
}

// loseLog discards what play writes to Vault's log.
func (n *night) loseLog(play func()) {
	kept := len(n.entries)
	play()
	for i := kept; i < len(n.entries); i++ {
		// Request IDs come from the number of entries, so repeat a line instead of removing one.
		n.entries[i] = n.entries[kept-1]
	}
}

func (n *night) loseBoth(play func()) { n.loseLog(func() { n.loseRecords(play) }) }

func (n *night) periodConfig() reconcile.Config {
	cfg := n.config()
	cfg.Since, cfg.Until = n.since, n.until
	return cfg
}

func TestGapAtEndOfPeriod(t *testing.T) {
	signOnR1 := func(n *night) func() { return func() { n.signFor("r1", 5*time.Minute) } }
	fullVolume := func(n *night) {
		n.loseBoth(signOnR1(n))
		n.tick()
	}

	for name, test := range map[string]struct {
		play         func(*night)
		since, until time.Duration // from the start of play
		missing      string        // the replica that the finding names, if any
	}{
		"the period ends before the gap":    {play: fullVolume, until: -40 * time.Second},
		"the period ends in the gap":        {play: fullVolume, until: 2 * time.Minute, missing: "r1"},
		"the period lies in the gap":        {play: fullVolume, since: time.Minute, until: 2 * time.Minute, missing: "r1"},
		"the gap begins in the last minute": {play: fullVolume, until: 20 * time.Second, missing: "r1"},
		"another Vault node's log continues": {until: 2 * time.Minute, missing: "r1", play: func(n *night) {
			for range 10 {
				n.request("read", "sys/mounts")
				n.loseBoth(func() { n.signFor("r1", 30*time.Second) })
			}
			n.tick()
		}},
		"torn lines from before the period explain the gap": {since: time.Minute, until: 2 * time.Minute, missing: "r1", play: func(n *night) {
			n.chain("r1").Lines = append(n.chain("r1").Lines, slices.Repeat([]string{`{"v":1,"se`}, 20)...)
			fullVolume(n)
		}},
		"a torn line stands in for a break just after the period": {since: time.Minute, until: 5 * time.Minute, missing: "r1", play: func(n *night) {
			n.chain("r1").Lines = append(n.chain("r1").Lines, slices.Repeat([]string{`{"v":1,"se`}, 20)...)
			fullVolume(n)
		}},
		"the records after the period are still arriving": {until: 20 * time.Second, play: func(n *night) {
			n.loseRecords(signOnR1(n))
			n.tick()
		}},
		"a command's records have a gap": {until: 2 * time.Minute, play: func(n *night) {
			const command = "host" + audit.CommandsSuffix
			n.start(command)
			n.signFor("r1", 5*time.Minute)
			n.loseRecords(func() { n.start(command) })
			n.start(command)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNight()
			n.signFor("r1", 2*time.Minute)
			n.until = n.now.Add(test.until)
			if test.since != 0 {
				n.since = n.now.Add(test.since)
			}
			test.play(n)

			got := compare(t, n.periodConfig(), t.TempDir())
			if test.missing == "" {
				got.wantKinds(t, name)
				return
			}
			got.wantKinds(t, name, reconcile.NotEvaluated)
			if want := "records of " + test.missing + " are missing"; !t.Failed() && !strings.Contains(got.findings[0].Description, want) {
				t.Errorf("got %q, want %q", got.findings[0].Description, want)
			}
		})
	}
}

// A run reads the days after its period, which may have lost more than the run can hold.
func TestLossLeavesEarlierPeriodClean(t *testing.T) {
	for name, lose := range map[string]func(*night, func()){
		"records": (*night).loseRecords, "Vault's log": (*night).loseLog, "both": (*night).loseBoth,
	} {
		t.Run(name, func(t *testing.T) {
			n := newNight()
			n.signFor("r1", time.Minute)
			n.until = n.now
			n.signFor("r1", 2*time.Minute)
			lose(n, func() { n.signFor("r1", 20*time.Minute) })
			n.signFor("r1", time.Minute)
			run := func() *comparison {
				cfg := n.periodConfig()
				cfg.MaxUnmatched, cfg.AllowNoRecords = 10, true
				return compare(t, cfg, t.TempDir())
			}
			run().wantKinds(t, "the period before the loss")
			n.since, n.until = n.until, n.now
			if run().summary.Verdict == reconcile.Clean {
				t.Error("the period of the loss is clean")
			}
		})
	}
}

func TestAllowNoRecords(t *testing.T) {
	for name, test := range map[string]struct {
		play func(*world)
		want kinds
	}{
		"no signature": {play: (*world).readKey, want: kinds{reconcile.NotEvaluated}},
		"a forged signature": {
			play: func(w *world) { w.signUndeclared(ring).sender = attacker },
			want: kinds{reconcile.NotEvaluated, reconcile.NotEvaluated, reconcile.UndeclaredSignature},
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(unhashedLog)
			test.play(w)
			cfg := w.config()
			cfg.AllowNoRecords = true
			compare(t, cfg, t.TempDir()).wantKinds(t, name, test.want...)
		})
	}
}

// Accepting the day for its first break must not cover a gap that nothing has shown.
func TestBreakHidesNoGapAtEndOfPeriod(t *testing.T) {
	n := newNight()
	n.signFor("r1", 2*time.Minute)
	n.loseBoth(func() { n.signFor("r1", 30*time.Second) })
	n.signFor("r1", 2*time.Minute)
	n.until = n.now.Add(2 * time.Minute)
	n.loseBoth(func() { n.signFor("r1", 5*time.Minute) })
	n.tick()
	compare(t, n.periodConfig(), t.TempDir()).wantKinds(t, "two losses", reconcile.BrokenChain, reconcile.NotEvaluated)
}

func TestLostRecordsHideNoOtherSender(t *testing.T) {
	n := newNight()
	n.signFor("r1", time.Minute)
	n.loseRecords(func() { n.signFor("r1", 25*time.Minute) })
	n.signFor("r1", time.Minute)
	n.signUndeclared(ring).sender = attacker
	n.signFor("r1", time.Minute)
	cfg := n.config()
	cfg.MaxUnmatched = 40
	forged := func(f reconcile.Finding) bool {
		return f.Kind == reconcile.UndeclaredSignature && f.Principal.RemoteAddress == attacker.Address
	}
	if got := compare(t, cfg, t.TempDir()); !slices.ContainsFunc(got.findings, forged) {
		t.Errorf("got %v, but not the forged signature", got.summary.Findings)
	}
}

// Such a copy forks as it does after a power failure, and every genuine record keeps its hash.
func TestRecordsInsertedBeforeRestartAreFound(t *testing.T) {
	t.Parallel()
	for name, insert := range map[string]func(n *night, forgedID string){
		"a batch":      func(n *night, id string) { n.issueSigned(id, n.newToken(ring)) },
		"undelivered":  func(n *night, _ string) { n.write("r1", audit.Record{Event: audit.EventUndelivered, JTI: "jti-1"}) },
		"a revocation": func(n *night, _ string) { n.write("r1", audit.Record{Event: audit.EventRevoked, SID: "s"}) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newNight()
			id := n.signUndeclared(ring).requestID
			n.write("r1", audit.Record{Event: audit.EventStop})
			genuine := *n.chain("r1")
			insert(n, id)
			genuine.Lines = n.chain("r1").Lines
			*n.chain("r1") = genuine
			n.start("r1")
			n.tick()
			if got := compare(t, n.periodConfig(), t.TempDir()); got.summary.Findings[reconcile.BrokenChain] == 0 {
				t.Errorf("got %v, want a broken chain", got.summary.Findings)
			}
		})
	}
}
