package clientmatch

import (
	"fmt"
	"strings"
	"testing"

	"signet/testutil/expect"
)

// A run must not send each token to every client of an identity provider, or index every rule again
// for each condition.
func TestCostOfTestDoesNotGrowWithOtherClients(t *testing.T) {
	for name, c := range map[string]struct{ rule, test string }{
		"workloads": {
			"assertions: [{issuer: a, claims: {ref: main, repo: r%d}}]",
			"claims: {iss: 'https://a', aud: '" + issuerURL + "', sub: x, ref: main, repo: r0}\nreject: {a: {ref: x}, b: {repo: x}}",
		},
		"users of many applications": {
			"users: [{issuer: a, audience: app%d, claims: {groups: staff}}]",
			"claims: {iss: 'https://a', aud: app0, sub: x, groups: [staff]}\nuser: a:x\nreject: {a: {groups: [x]}}",
		},
		"users of many groups": {
			"users: [{issuer: a, audience: app, claims: {groups: g%d}}]",
			"claims: {iss: 'https://a', aud: app, sub: x, groups: [g0]}\nuser: a:x\nreject: {a: {groups: [x]}}",
		},
	} {
		t.Run(name, func(t *testing.T) {
			allocations := func(clients int) float64 {
				var file strings.Builder
				file.WriteString("issuers: [{name: a, issuer: 'https://a'}]\nclients:\n")
				for n := range clients {
					fmt.Fprintf(&file, "  - {id: c%d, grants: [token_exchange], exchanges: [api], audiences: [api], "+c.rule+"}\n", n, n)
				}
				m := newMatcher(t, file.String())

				return testing.AllocsPerRun(3, func() {
					s := m.NewSuite()
					if err := s.Run(t.Context(), "test.yaml", []byte(c.test+"\nexpect: c0")); err != nil {
						t.Fatal(err)
					}
					if found := m.untestedConditions(t.Context(), m.byClient["c0"][0], s.Checks, s.Checks); found != nil || s.broken["c0"] {
						t.Fatalf("got checks %+v and untested conditions %+v, want a pass", s.Checks, found)
					}
				})
			}

			if few, many := allocations(2), allocations(500); many > few+250 {
				t.Errorf("got %.0f allocations with 500 clients, want about the %.0f with 2", many, few)
			}
		})
	}
}

func TestPullRequestTargetTestsOnlyTheEvent(t *testing.T) {
	t.Parallel()
	const (
		caller = "expect: c\nclaims: {iss: 'https://a', aud: '" + issuerURL + "', sub: x, repo: shop, ref: main, event_name: push}\n"
		target = "event_name: pull_request_target"
	)
	for name, c := range map[string]struct{ claims, strangers, untested string }{
		"stranger for the event":    {", event_name: push", "b: {repo: x}, c: {" + target + "}", ""},
		"no stranger for the event": {", event_name: push", "b: {repo: x}", "event_name"},
		"two changes":               {", event_name: push", "b: {repo: x, " + target + "}", "event_name repo"},
		"rule without an event":     {"", "b: {repo: x, " + target + "}", "repo"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newMatcher(t, "issuers: [{name: a, issuer: 'https://a'}]\nclients: [{id: c, assertions: [{issuer: a, claims: {repo: shop, ref: main"+c.claims+"}}]}]").NewSuite()
			if err := s.Run(t.Context(), "test.yaml", []byte(caller+"reject: {a: {ref: x}, "+c.strangers+"}")); err != nil {
				t.Fatal(err)
			}

			var untested []string
			for _, condition := range s.Gaps(t.Context()).UntestedConditions {
				untested = append(untested, condition.Claim...)
			}

			expect.Equal(t, "a check failed", s.broken["c"], false)
			expect.Equal(t, "untested conditions", strings.Join(untested, " "), c.untested)
		})
	}
}
