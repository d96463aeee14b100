package clients

import "slices"

// CheckSubjectsEffect describes the problem with a `subjects` setting that looks like a limit on
// a client with these grants, but is none. Both results are empty otherwise.
func CheckSubjectsEffect(grants, subjects []string) (problem, remedy string) {
	allows := func(g Grant) bool { return slices.Contains(grants, string(g)) }
	switch {
	case len(subjects) == 0 || allows(GrantIssue):
		return "", ""
	case !allows(GrantRefreshToken):
		return "has no effect without the issue grant, and does not limit token exchange", "remove it"
	case allows(GrantTokenExchange):
		return "does not limit token exchange, and without the issue grant only keeps earlier sessions alive", "remove it once those sessions have ended"
	}
	return "", ""
}
