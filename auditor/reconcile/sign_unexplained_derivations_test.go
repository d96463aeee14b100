package reconcile_test

import (
	"crypto/sha256"
	"slices"
	"strings"
	"testing"

	"signet/audit"
	"signet/auditor/reconcile"
	"signet/vaultkeys"
	"signet/vaultkeys/mackeys"
)

// Each case follows a recorded derivation that has r1's Vault token, but another address.
func TestDerivationFromAnotherAddress(t *testing.T) {
	const elsewhere = "10.0.0.66"
	theft := kinds{reconcile.UndeclaredSignature}

	for name, c := range map[string]struct {
		play func(n *night)
		want kinds
	}{
		"the replica's next head covers the record": {play: (*night).tick},
		"that head follows the period": {play: func(n *night) {
			n.until = n.now
			n.tick()
		}},
		"an attacker appends the record": {want: theft, play: func(*night) {}},
		"an attacker appends the record before a restart": {want: theft, play: func(n *night) {
			n.start("r1")
			n.tick()
		}},
		"the replica restarts after its head": {play: func(n *night) {
			n.tick()
			n.start("r1")
		}},
		"Vault logs no heads": {want: append(theft, reconcile.NotEvaluated), play: func(n *night) {
			n.logsHeads = false
			n.tick()
		}},
		"an attacker inserts the record": {want: kinds{reconcile.UndeclaredSignature, reconcile.BrokenAnchor}, play: func(n *night) {
			n.issueTokens("r1", ring, 1)
			n.rewrite(n.mark()-3, editRecord)
		}},
		"an attacker sends the head with a request that needs no record": {want: theft, play: func(n *night) {
			b := n.recordIntents("r1", n.newToken(ring))
			n.derive(hmacRing, vaultkeys.KIDLabel)
			n.lastEntry().sender.Address = elsewhere
			n.lastEntry().head = audit.FormatHead(sha256.Sum256(b.items[0].Append(nil)))
		}},
		"another input was signed": {want: theft, play: func(n *night) {
			n.lastEntry().items[0].input = n.newInput()
			n.tick()
		}},
		"another identity derived": {want: theft, play: func(n *night) {
			n.lastEntry().sender = manualToken
			n.tick()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNight()
			n.recordDerived(macKey, n.derive(macKey, mackeys.Label))
			n.lastEntry().sender.Address = elsewhere
			c.play(n)
			cfg := n.config()
			cfg.Since, cfg.Until = n.since, n.until
			compare(t, cfg, t.TempDir()).wantKinds(t, name, c.want...)
		})
	}
}

// A restart skips a torn record, so later heads do not cover what an attacker puts in its place.
func TestDerivationInPlaceOfTornRecord(t *testing.T) {
	n := newNight()
	beforeCrash := *n.chain("r1")
	n.recordDerived(macKey, n.derive(macKey, mackeys.Label))
	n.lastEntry().sender = attacker
	beforeCrash.Lines = n.chain("r1").Lines
	*n.chain("r1") = beforeCrash
	n.write("r1", audit.Record{Event: audit.EventStart, Torn: 20})
	n.tick()
	n.compare(t).wantKinds(t, "torn", reconcile.UndeclaredSignature)
}

// A shipper can deliver the records before and after a derivation in either order.
func TestDerivationOutOfOrder(t *testing.T) {
	for event, want := range map[audit.Event]kinds{audit.EventRejected: nil, audit.EventStart: {reconcile.UndeclaredSignature}} {
		t.Run(string(event), func(t *testing.T) {
			n := newNight()
			n.recordDerived(macKey, n.derive(macKey, mackeys.Label))
			n.lastEntry().sender = attacker
			at := n.mark()
			n.write("r1", audit.Record{Event: event})
			n.tick()
			lines := n.chain("r1").Lines
			for _, cut := range []int{at, at + 1} {
				cfg := n.config()
				cfg.Records.Stdin = strings.NewReader(strings.Join(slices.Concat(padding, lines[cut:], lines[:cut]), "\n") + "\n")
				compare(t, cfg, t.TempDir()).wantKinds(t, lines[cut], want...)
			}
		})
	}
}
