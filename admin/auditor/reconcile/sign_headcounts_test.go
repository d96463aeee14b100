package reconcile_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"signet/admin/auditor/reconcile"
	"signet/audit"
	"signet/vaultkeys/mackeys"
)

func TestHeadsAreCounted(t *testing.T) {
	type counts struct{ batches, verified, without int }
	for name, c := range map[string]struct {
		play func(n *night) // follows one verified batch
		want counts
	}{
		"a batch counts once": {want: counts{2, 2, 0}, play: func(n *night) { n.issueTokens("r1", ring, 5) }},
		"a failed attempt":    {want: counts{3, 3, 0}, play: func(n *night) { n.issueAfterLostResponse(n.newToken(ring)) }},
		"a derivation":        {want: counts{1, 1, 0}, play: func(n *night) { n.recordDerived(macKey, n.derive(macKey, mackeys.Label)) }},
		"no head": {want: counts{2, 1, 1}, play: func(n *night) {
			n.logsHeads = false
			n.tick()
		}},
		"a rewritten record": {want: counts{2, 1, 0}, play: func(n *night) {
			n.tick()
			n.rewrite(n.mark()-2, editRecord)
		}},
		"after the period": {want: counts{1, 1, 0}, play: func(n *night) {
			n.until = n.now
			n.tick()
		}},
		"an outcome before its intent record": {want: counts{2, 2, 0}, play: func(n *night) {
			n.issueTokens("r1", ring, 1)
			slices.Reverse(n.chain("r1").Lines[n.mark()-2:])
		}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNight()
			n.tick()
			c.play(n)
			cfg := n.config()
			cfg.Since, cfg.Until = n.since, n.until
			cfg.Records.Stdin = strings.NewReader(padding[0] + n.chain("r1").Text())
			s := compare(t, cfg, t.TempDir()).summary
			if got := (counts{s.Batches, s.VerifiedByHead, s.WithoutHead}); got != c.want {
				t.Errorf("got %+v, want %+v", got, c.want)
			}
		})
	}
}

// The manual names these exceptions to the guarantee, because no period can reveal them.
func TestHeadsDoNotCoverEdgesOfChain(t *testing.T) {
	for name, edit := range map[string]func(n *night){
		"the end is rewritten": func(n *night) { n.chain("r2").Lines[4] = editRecord(n.chain("r2").Lines[4]) },
		"the end is cut off":   func(n *night) { n.chain("r2").Lines = n.chain("r2").Lines[:3] },
		"the start is cut off": func(n *night) { n.chain("r2").Lines = n.chain("r2").Lines[2:] },
	} {
		t.Run(name, func(t *testing.T) {
			n := newNight()
			n.start("r2")
			n.write("r2", audit.Record{Event: audit.EventRevoked, SID: "s"})
			n.issueTokens("r2", ring, 1)
			n.write("r2", audit.Record{Event: audit.EventRevoked, SID: "t"})
			edit(n)
			n.advance(time.Minute)
			n.startWithoutFile("r2")
			n.issueTokens("r2", ring, 1)
			if got := n.compare(t); got.summary.Verdict != reconcile.Clean {
				t.Errorf("got %+v, so the manual can promise more", got.findings)
			}
		})
	}
}
