package reconcile_test

import (
	"testing"

	"signet/admin/auditor/reconcile"
	"signet/audit"
)

func TestSightings(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		play func(n *night) (requestID string)
		want reconcile.Sighting
	}{
		"removed":  {play: func(*night) string { return "removed" }},
		"recorded": {want: reconcile.Sighting{Logged: true, Recorded: true}, play: func(n *night) string { return n.issueTokens("r1", ring, 1).requestID }},
		"the response was lost": {want: reconcile.Sighting{Logged: true, Recorded: true}, play: func(n *night) string {
			return n.sign(n.loseBatch(1)).requestID
		}},
		"edited to look rejected, and named by an added record": {want: reconcile.Sighting{Logged: true}, play: func(n *night) string {
			e := n.signUndeclared(ring)
			e.err = "permission denied"
			n.start("host" + audit.CommandsSuffix)
			n.write("host"+audit.CommandsSuffix, audit.Record{Event: audit.EventCommand, RequestID: e.requestID})
			return e.requestID
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newNight()
			id := c.play(n)
			n.tick()
			cfg := n.periodConfig()
			cfg.Sought, cfg.TempDir = []string{id}, t.TempDir()
			result, err := reconcile.Run(t.Context(), cfg)
			if err != nil {
				t.Fatal(err)
			}
			if got := *result.Sightings[id]; got != c.want || result.Summary.Verdict != reconcile.Clean {
				t.Errorf("got %+v and %+v, want %+v and no finding", got, result.Findings, c.want)
			}
		})
	}
}
