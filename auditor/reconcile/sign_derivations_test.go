package reconcile_test

import (
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/reconcile"
	"signet/vaultkeys/mackeys"
)

// Every request has r1's own address and Vault token.
func TestDerivationNeedsIntentRecord(t *testing.T) {
	theft := kinds{reconcile.UndeclaredSignature}
	intend := func(n *night) { n.write("r1", audit.Record{Event: audit.EventDeriving, Ring: macKey, KeyVersion: 1}) }
	request := func(n *night) string { return n.derive(macKey, mackeys.Label) }
	derive := func(n *night) {
		intend(n)
		n.recordDerived(macKey, request(n))
	}

	for name, test := range map[string]struct {
		play func(*night)
		want kinds
	}{
		"recorded":                 {play: derive},
		"the response is lost":     {play: func(n *night) { intend(n); request(n); derive(n) }},
		"the request is lost":      {play: func(n *night) { intend(n); derive(n) }},
		"no intent record":         {want: theft, play: func(n *night) { derive(n); request(n) }},
		"one record, two requests": {want: theft, play: func(n *night) { intend(n); request(n); request(n) }},
		"Vault was paused": {play: func(n *night) {
			intend(n)
			n.signFor("r1", 2*time.Minute)
			request(n)
		}},
		"the intent record is too old": {want: theft, play: func(n *night) {
			intend(n)
			n.signFor("r1", 11*time.Minute)
			request(n)
		}},
		"the process derived before the provided records": {want: theft, play: func(n *night) {
			n.write("r1", audit.Record{Event: audit.EventJWKS, TransitKeys: []string{ring, macKey}})
			request(n)
		}},
		"a crash loses the intent record": {play: func(n *night) {
			derive(n)
			n.advance(20 * time.Second)
			request(n)
			n.start("r1")
		}},
		"before an upgrade": {play: func(n *night) {
			n.recordDerived(macKey, request(n))
			request(n)
			n.signFor("r1", 2*time.Minute)
			n.stop("r1")
			n.start("r1")
			derive(n)
		}},
		"after a rollback": {play: func(n *night) {
			derive(n)
			n.stop("r1")
			n.start("r1")
			request(n)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNight()
			test.play(n)
			n.signFor("r1", 2*time.Minute)

			n.compare(t).wantKinds(t, name, test.want...)
		})
	}
}
