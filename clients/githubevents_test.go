package clients_test

import (
	"strings"
	"testing"

	"signet/testutil/expect"
)

func TestRuleForRefExcludesPullRequestTarget(t *testing.T) {
	t.Parallel()
	const (
		target     = "pull_request_target"
		defaultSub = "repo:acme/shop:pull_request"
		customSub  = "repo:acme/shop:ref:refs/heads/main"
		eventSub   = customSub + ":event_name:" + target
	)
	for name, c := range map[string]struct {
		rule, sub, event string
		want             int
	}{
		"branch":                   {"claims: {ref: refs/heads/main}", defaultSub, target, 0},
		"every branch":             {`claims: {ref: "refs/heads/*"}`, defaultSub, target, 0},
		"branch in the subject":    {`subject: "` + customSub + `"`, customSub, target, 0},
		"star for subject's event": {`subject: "` + customSub + `:event_name:*"`, eventSub, target, 0},

		"push":                   {"claims: {ref: refs/heads/main}", customSub, "push", 1},
		"workflow_run":           {"claims: {ref: refs/heads/main}", customSub, "workflow_run", 1},
		"every job":              {`claims: {repository_id: "1"}`, defaultSub, target, 1},
		"event":                  {"claims: {ref: refs/heads/main, event_name: " + target + "}", defaultSub, target, 1},
		"pattern for the event":  {`claims: {ref: refs/heads/main, event_name: "pull_*"}`, defaultSub, target, 1},
		"pull request's subject": {`subject: "` + defaultSub + `", claims: {ref: refs/heads/main}`, defaultSub, target, 1},
		"event in the subject":   {`subject: "` + eventSub + `"`, eventSub, target, 1},
	} {
		t.Run(name, func(t *testing.T) {
			r := mustOpen(t, withRule("https://ci", c.rule))
			issuers := r.Issuers("https://ci")
			token := parseClaims(t, `{"repository_id": "1", "ref": "refs/heads/main", "sub": "`+c.sub+`", "event_name": "`+c.event+`"}`)

			expect.Equal(t, "number of matches", len(r.MatchAssertions(issuers[0], token)), c.want)
			expect.Equal(t, "the log asks for the event", strings.Contains(r.FindMismatch(issuers, token, "").Reason, "needs event_name"), c.want == 0)
		})
	}
}

// The rule that admits pull_request_target again must not be called redundant or ambiguous.
func TestRuleForRefDoesNotCoverPullRequestTarget(t *testing.T) {
	t.Parallel()
	for event, covered := range map[string]bool{"push": true, "pull_request_target": false} {
		t.Run(event, func(t *testing.T) {
			r := mustOpen(t, `issuers: [{name: ci, issuer: "https://ci"}]
clients:
  - {id: branch, assertions: [{issuer: ci, claims: {ref: refs/heads/main}}]}
  - {id: event, assertions: [{issuer: ci, claims: {ref: refs/heads/main, event_name: `+event+`}}]}`)
			branch, _ := r.Lookup("branch")
			other, _ := r.Lookup("event")

			expect.Equal(t, "covered", branch.Assertions()[0].Covers(other.Assertions()[0]), covered)
			expect.Equal(t, "ambiguous", len(r.Ambiguities()) > 0, covered)
		})
	}
}
