package clients

// This file keeps outsiders' pull requests away from the rules that are meant for a branch. GitHub
// gives a pull_request_target job the default branch as its ref, although anyone can start the job.
// It goes by claims instead of URLs, which covers GitHub Enterprise Server.

import (
	"slices"
	"strings"

	"signet/internal/strictjson"
)

var pullRequestTarget = claim{"event_name", "pull_request_target"}

const needsEvent = "event_name: pull_request_target in the rule, because outsiders can start such a job, " +
	"and its ref is the default branch; add a rule with that claim only if you trust the workflow with their input"

// excludesPullRequestTarget reports whether a rule names a ref, in that claim or in its subject,
// without asking for pull_request_target. A rule without a ref is meant for every job.
func excludesPullRequestTarget(rule []claim) bool {
	namesRef := func(c claim) bool { return c.name == "ref" || c.hasSubjectPart("ref") }
	namesEvent := func(c claim) bool {
		if c.name == pullRequestTarget.name {
			return match(c.value, pullRequestTarget.value)
		}
		// The job's default subject ends in pull_request, and a customized one may have its event.
		return c.hasSubjectPart("pull_request") || c.hasSubjectPart(pullRequestTarget.value)
	}
	return slices.ContainsFunc(rule, namesRef) && !slices.ContainsFunc(rule, namesEvent)
}

// hasSubjectPart reports whether c is a subject that has the given text between its colons.
func (c claim) hasSubjectPart(part string) bool {
	return c.name == "sub" && strings.Contains(":"+c.value+":", ":"+part+":")
}

// IsEventOfOutsider reports whether c is a rule's event_name, and token is from a
// pull_request_target job, which a rule that names a ref would keep out even without c.
func (c RequiredClaim) IsEventOfOutsider(token []strictjson.Member) bool {
	return c.claim().name == pullRequestTarget.name && claimsOf(token).exact[pullRequestTarget]
}
