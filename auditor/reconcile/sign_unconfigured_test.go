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

func TestKeyThatOnlyReplicasHave(t *testing.T) {
	known := []string{ring, macKey}
	publish := func(n *night, replica string, keys ...string) {
		n.write(replica, audit.Record{Event: audit.EventJWKS, TransitKeys: keys})
	}

	for name, test := range map[string]struct {
		play func(*night)
		want kinds
	}{
		"all keys are known":       {play: func(n *night) { publish(n, "r1", known...) }},
		"a record before 0.22.0":   {play: func(n *night) { publish(n, "r1") }},
		"a key that no one uses":   {want: notEvaluated, play: func(n *night) { publish(n, "r1", ring, "github-app") }},
		"another deployment's key": {play: func(n *night) { n.start("theirs"); publish(n, "theirs", "github-app") }},
		"added before the period": {want: notEvaluated, play: func(n *night) {
			publish(n, "r1", ring, "github-app")
			n.tick()
			n.since = n.now.Add(time.Second)
		}},
		"removed in the period": {want: notEvaluated, play: func(n *night) {
			publish(n, "r1", ring, "github-app")
			n.start("r1")
			publish(n, "r1", known...)
		}},
		"removed before the period": {play: func(n *night) {
			publish(n, "r1", ring, "github-app")
			n.stop("r1")
			n.advance(time.Second)
			n.since = n.now
			n.start("r1")
			publish(n, "r1", known...)
		}},
		"added after the period": {play: func(n *night) {
			n.tick()
			n.until = n.now
			publish(n, "r1", ring, "github-app")
		}},
		"a ring in use has one finding": {want: notEvaluated, play: func(n *night) {
			publish(n, "r1", ring, "github-app")
			n.issueTokens("r1", "github-app", 1)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNight()
			test.play(n)
			n.tick()

			cfg := n.periodConfig()
			cfg.Now = n.now

			got := compare(t, cfg, t.TempDir())

			got.wantKinds(t, name, test.want...)
			if len(got.findings) > 0 && !strings.Contains(got.findings[0].Description, "github-app") {
				t.Errorf("got %q, want it to name the key", got.findings[0].Description)
			}
		})
	}
}

func TestLackingKeyIsAcceptedByNameAndDay(t *testing.T) {
	n := newNight()
	n.write("r1", audit.Record{Event: audit.EventJWKS, TransitKeys: []string{ring, "github-app", "old"}})
	n.tick()
	first := n.now
	n.advance(23 * time.Hour)
	n.tick()

	cfg := n.config()
	cfg.Accepted = reconcile.Acceptances{reconcile.ScopeOf("keys:old", reconcile.NotEvaluated, first): {}}
	var got []string
	for _, f := range compare(t, cfg, t.TempDir()).findings {
		if strings.HasPrefix(f.RequestID, "keys:") {
			got = append(got, f.RequestID+" "+f.Time.Format(time.DateOnly))
		}
	}
	slices.Sort(got)
	expect.Equal(t, "findings", got, []string{"keys:github-app 2026-11-27", "keys:github-app 2026-11-28", "keys:old 2026-11-28"})
}
