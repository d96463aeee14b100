package reconcile_test

import (
	"slices"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/reconcile"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/vaultkeys/mackeys"
)

// imitate adds an unrecorded signature with the replicas' Vault token and address, and a head.
func (n *night) imitate() *entry {
	e := n.signUndeclared(ring)
	e.head = audit.FormatHead(audit.Hash{1})
	return e
}

func TestLikelyCause(t *testing.T) {
	t.Parallel()
	const missing = "records of r1"
	// inGap returns a play that loses the records around a request.
	inGap := func(request func(n *night) string) func(*night) string {
		return func(n *night) (id string) {
			n.loseRecords(func() {
				n.tick()
				id = request(n)
				n.tick()
			})
			n.tick()
			return id
		}
	}

	sentBy := func(sender vaultlogtest.Identity) func(*night) string {
		return inGap(func(n *night) string {
			n.imitate().sender = sender
			return n.lastEntry().requestID
		})
	}

	// afterEnd returns a play in which only r2 runs, with its own Vault token, around a request.
	afterEnd := func(stop bool, delay time.Duration, then func(*night)) func(*night) string {
		return func(n *night) string {
			if stop {
				n.write("r1", audit.Record{Event: audit.EventStop})
			}
			n.logins = map[string]vaultlogtest.Identity{"r2": {SecretID: "2026-11-01T00:00:00Z"}}
			n.start("r2")
			n.signFor("r2", delay)
			id := n.imitate().requestID
			n.signFor("r2", time.Minute)
			then(n)
			return id
		}
	}

	stayDown := func(*night) {}

	for name, c := range map[string]struct {
		play func(n *night) (requestID string)
		want string
	}{
		"the replica's request in a gap": {want: missing, play: inGap(func(n *night) string { return n.issueTokens("r1", ring, 1).requestID })},
		"the replica's shipper stalls":   {want: missing, play: afterEnd(false, time.Minute, stayDown)},
		"a gap between two restarts": {want: missing, play: func(n *night) string {
			restart := func() {
				n.write("r1", audit.Record{Event: audit.EventStop})
				n.start("r1")
				n.tick()
			}
			restart()
			id := inGap(func(n *night) string { return n.issueTokens("r1", ring, 1).requestID })(n)
			restart()
			return id
		}},
		"a replica that sends no heads": {want: "records of r2", play: func(n *night) (id string) {
			n.oldRelease, n.logins = map[string]bool{"r2": true}, map[string]vaultlogtest.Identity{"r2": {Address: "10.0.0.2"}}
			n.start("r2")
			n.signFor("r2", time.Minute)
			n.loseRecords(func() { id = n.issueTokens("r2", ring, 1).requestID })
			n.signFor("r2", time.Minute)
			return id
		}},
		"another login":   {play: sentBy(vaultlogtest.Identity{SecretID: "2026-11-01T00:00:00Z"})},
		"another address": {play: sentBy(vaultlogtest.Identity{Address: "10.0.0.66"})},
		"another role":    {play: sentBy(vaultlogtest.Identity{Role: "billing"})},
		"no head":         {play: inGap(func(n *night) string { return n.signUndeclared(ring).requestID })},
		"no head, and no record in the whole period": {play: func(n *night) (id string) {
			n.loseRecords(func() {
				n.signFor("r1", 2*time.Hour)
				id = n.signUndeclared(ring).requestID
				n.tick()
			})
			return id
		}},
		"the refresh token MAC key": {play: inGap(func(n *night) string {
			id := n.derive(macKey, mackeys.Label+"x")
			n.lastEntry().head = audit.FormatHead(audit.Hash{1})
			return id
		})},
		"no gap": {play: func(n *night) string {
			id := n.imitate().requestID
			n.tick()
			return id
		}},
		"the replica has stopped":         {play: afterEnd(true, time.Minute, stayDown)},
		"the replica was killed long ago": {play: afterEnd(false, 2*time.Hour, stayDown)},
		"between a stop and a new chain": {play: afterEnd(true, time.Minute, func(n *night) {
			n.startWithoutFile("r1")
			n.tick()
		})},
		"one finding also covers a request without a head": {play: func(n *night) (id string) {
			n.loseRecords(func() {
				n.tick()
				id = n.signUndeclared(ring).requestID
				n.tick()
			})
			return id
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newNight()
			id := c.play(n)
			findings := compare(t, n.periodConfig(), t.TempDir()).findings

			i := slices.IndexFunc(findings, func(f reconcile.Finding) bool { return f.RequestID == id || slices.Contains(f.Requests, id) })
			if i < 0 {
				t.Fatalf("got %+v, want a finding for %s", findings, id)
			}
			if got := findings[i]; got.Missing != c.want {
				t.Errorf("got %q for %s, want %q", got.Missing, got.Kind, c.want)
			}
		})
	}
}

// Vault's log has no sequence numbers, so nothing shows that it lost a line.
func TestUnsignedRecordHasNoLikelyCause(t *testing.T) {
	t.Parallel()
	n := newNight()
	n.signFor("r1", time.Minute)
	n.loseLog(n.tick)
	n.signFor("r1", time.Minute)
	got := compare(t, n.periodConfig(), t.TempDir())
	got.wantKinds(t, "a lost line", reconcile.UnsignedRecord)
	if !t.Failed() && got.findings[0].Missing != "" {
		t.Errorf("got the cause %q", got.findings[0].Missing)
	}
}
