package reconcile_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/reconcile"
	"signet/testutil/expect"
)

func (n *night) stop(replica string) { n.write(replica, audit.Record{Event: audit.EventStop}) }

// failFor records canaries to which Vault does not respond.
func (n *night) failFor(replica string, d time.Duration) {
	for range d / (30 * time.Second) {
		n.advance(30 * time.Second)
		n.recordOutcome(n.recordIntents(replica, n.newCanary(ring)), audit.OutcomeUnknown)
	}
}

// runPod starts a replica and lets it sign.
func (n *night) runPod(replica string, d time.Duration) {
	n.start(replica)
	n.signFor(replica, d)
}

func isGap(f reconcile.Finding) bool { return strings.HasPrefix(f.RequestID, "gap:") }

// ignoringGaps drops the findings about times without a replica.
func (c *comparison) ignoringGaps() *comparison {
	c.findings = slices.DeleteFunc(c.findings, isGap)
	return c
}

func gapIDs(findings []reconcile.Finding) (ids []string) {
	for i := range findings {
		if isGap(findings[i]) {
			ids = append(ids, findings[i].RequestID)
		}
	}
	return ids
}

// In each case, r1 has signed until 12:02:12, and the period ends with the last record.
func TestTimeWithoutReplica(t *testing.T) {
	downFor := func(d time.Duration, stopped bool, next string) func(*night) {
		return func(n *night) {
			if stopped {
				n.stop("r1")
			}
			n.advance(d)
			n.runPod(next, time.Minute)
		}
	}

	for name, test := range map[string]struct {
		play func(*night)
		want []string
	}{
		"a slow reboot":            {play: downFor(9*time.Minute, true, "r1")},
		"a pod is replaced slowly": {play: downFor(9*time.Minute, true, "r2")},
		"a quick crash":            {play: downFor(50*time.Second, false, "r1")},
		"a long downtime":          {play: downFor(11*time.Minute, true, "r1"), want: []string{"gap:2026-11-27T12:02-12:13"}},
		"a slow crash":             {play: downFor(2*time.Minute, false, "r1"), want: []string{"gap:2026-11-27T12:02-12:04"}},
		"a pod's end is lost":      {play: downFor(2*time.Minute, false, "r2"), want: []string{"gap:2026-11-27T12:02-12:04"}},
		"each day has its own ID": {
			play: downFor(48*time.Hour, true, "r2"),
			want: []string{"gap:2026-11-27T12:02-24:00", "gap:2026-11-28T00:00-24:00", "gap:2026-11-29T00:00-12:02"},
		},
		"the next pod's start is lost": {want: []string{"gap:2026-11-27T12:02-12:07"}, play: func(n *night) {
			n.stop("r1")
			n.loseBoth(func() { n.runPod("r2", 5*time.Minute) })
			n.signFor("r2", time.Minute)
		}},
		"another replica keeps signing": {play: func(n *night) {
			n.start("r2")
			n.signFor("r2", 20*time.Minute)
			n.runPod("r1", time.Minute)
		}},
		"only a keeper runs": {want: []string{"gap:2026-11-27T12:02-12:22"}, play: func(n *night) {
			n.start("keeper")
			downFor(20*time.Minute, true, "r1")(n)
			n.stop("keeper")
		}},
		"only a keeper runs until the period ends": {want: []string{"gap:2026-11-27T12:02-12:22"}, play: func(n *night) {
			n.start("keeper")
			n.advance(20 * time.Minute)
			n.readKey()
			n.stop("keeper")
		}},
		"a replica is suspended for a day": {
			want: []string{"gap:2026-11-27T12:02-24:00", "gap:2026-11-28T00:00-12:02"},
			play: func(n *night) {
				n.advance(24 * time.Hour)
				n.signFor("r1", time.Minute)
			},
		},
		"Vault restarts": {play: func(n *night) {
			n.failFor("r1", 9*time.Minute)
			n.signFor("r1", time.Minute)
		}},
		"Vault neither responds nor logs": {want: []string{"gap:2026-11-27T12:02-12:22"}, play: func(n *night) {
			n.failFor("r1", 20*time.Minute)
			n.signFor("r1", time.Minute)
		}},
		"Vault logs while a replica cannot reach it": {play: func(n *night) {
			for range 4 {
				n.failFor("r1", 5*time.Minute)
				n.readKey()
			}
			n.signFor("r1", time.Minute)
		}},
		"a replica only writes other records for a day": {
			want: []string{"gap:2026-11-27T12:02-24:00", "gap:2026-11-28T00:00-12:02"},
			play: func(n *night) {
				for range 2 {
					n.advance(12 * time.Hour)
					n.write("r1", audit.Record{Event: audit.EventJWKS})
				}
				n.signFor("r1", time.Minute)
			},
		},
		"the gap precedes the period": {play: func(n *night) {
			downFor(time.Hour, false, "r2")(n)
			n.since = n.now
			n.signFor("r2", time.Minute)
		}},
		"the period lies in the gap": {want: []string{"gap:2026-11-27T12:02-13:02"}, play: func(n *night) {
			n.since, n.until = n.now.Add(10*time.Minute), n.now.Add(20*time.Minute)
			downFor(time.Hour, false, "r2")(n)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNight()
			n.signFor("r1", 2*time.Minute)
			test.play(n)
			if n.until.IsZero() {
				n.until = n.now
			}

			got := compare(t, n.periodConfig(), t.TempDir())
			expect.Equal(t, "gaps", gapIDs(got.findings), test.want)

			compare(t, accepting(n.periodConfig(), test.want...), t.TempDir()).wantKinds(t, "with the gaps accepted")
		})
	}
}

func TestAcceptedGapCoversNoRequest(t *testing.T) {
	n := newNight()
	n.stop("r1")
	n.advance(time.Hour)
	n.signUndeclared(ring).sender = attacker
	n.advance(time.Hour)
	n.runPod("r1", time.Minute)

	got := compare(t, accepting(n.config(), "gap:2026-11-27T12:00-14:00"), t.TempDir())

	expect.Equal(t, "accepted", len(got.accepted), 1)
	expect.Equal(t, "Verdict", got.summary.Verdict == reconcile.Clean, false)
	expect.Equal(t, "gaps", gapIDs(got.findings), nil)
}
