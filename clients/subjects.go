package clients

import (
	"slices"

	"signet/internal/strictyaml"
)

// checkSubjectsEffect rejects or warns about a `subjects` setting that limits nothing.
func (p *parser) checkSubjectsEffect(m *strictyaml.Map, c *Client) {
	onlyExchanges := c.Allows(GrantTokenExchange) && !c.Allows(GrantIssue) && !c.Allows(GrantRefreshToken)
	if onlyExchanges && len(c.subjects) > 0 {
		m.Reject("subjects", "does not limit token exchange, so the client could exchange other users' tokens too",
			"limit the users with `exchanges`, or with `claims` in a `users` rule, and then remove `subjects`")
	} else if problem, remedy := CheckSubjectsEffect(c.grants, c.subjects); problem != "" {
		p.warn(m.At("subjects"), problem, remedy)
	}
}

// CheckSubjectsEffect describes the problem with a `subjects` setting that looks like a limit on
// a client with these grants, but is none. Both results are empty otherwise.
func CheckSubjectsEffect(grants, subjects []string) (problem, remedy string) {
	allows := func(g Grant) bool { return slices.Contains(grants, string(g)) }
	switch {
	case len(subjects) == 0 || allows(GrantIssue):
		return "", ""
	case !allows(GrantRefreshToken):
		return "has no effect without the issue grant", "remove it"
	case allows(GrantTokenExchange):
		return "does not limit token exchange, and without the issue grant only keeps earlier sessions alive", "remove it once those sessions have ended"
	}
	return "", ""
}
