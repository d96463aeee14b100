package reconcile

import (
	"testing"

	"signet/testutil/expect"
)

func TestAdviceFollowsSigner(t *testing.T) {
	own := Finding{Kind: UndeclaredSignature}
	foreign := Finding{Kind: UndeclaredSignature, Foreign: true}
	elsewhere := Finding{Kind: UndeclaredSignature, Foreign: true, Description: "in a later row"}
	unanswered := Finding{Kind: NotEvaluated, Foreign: true}
	usual, incident := UndeclaredSignature.Advice(), roleAdvice

	for name, c := range map[string]struct {
		findings []Finding
		kind     Kind
		want     []string
	}{
		"no row":                   {nil, UndeclaredSignature, []string{usual}},
		"no repetition":            {[]Finding{foreign, elsewhere}, UndeclaredSignature, []string{incident}},
		"the incident comes first": {[]Finding{own, elsewhere}, UndeclaredSignature, []string{incident, usual}},
		"namesakes share a row":    {[]Finding{own, foreign, own}, UndeclaredSignature, []string{incident}},
		"another kind":             {[]Finding{foreign, unanswered}, NotEvaluated, []string{NotEvaluated.Advice()}},
	} {
		t.Run(name, func(t *testing.T) {
			expect.Equal(t, "advice", Advice(Timeline(c.findings), c.kind), c.want)
		})
	}
}
