package clients_test

import (
	"fmt"
	"strings"
	"testing"
)

// `signet client test` widens a rule once for each of its conditions.
func TestWithWiderRuleCopiesNoOtherClient(t *testing.T) {
	allocations := func(clients int) float64 {
		var text strings.Builder
		text.WriteString("issuers: [{name: ci, issuer: 'https://ci.example.com'}]\nclients:\n")
		for n := range clients {
			fmt.Fprintf(&text, "  - {id: job-%d, assertions: [{issuer: ci, claims: {job: j%[1]d, stage: prod}}]}\n", n)
		}
		r := mustOpen(t, text.String())
		at := r.RuleLocations()[0]
		wider := r.RuleAt(at).WithoutCondition(0)
		return testing.AllocsPerRun(100, func() { r.WithWiderRule(at, wider) })
	}
	if few, many := allocations(1), allocations(100); many > few {
		t.Errorf("got %v allocations with 100 clients, want the %v of one client", many, few)
	}
}
