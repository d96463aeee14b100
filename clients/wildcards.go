package clients

// This file handles wildcards in `assertions` rules. They have the same meaning as in `subjects`.

import (
	"regexp"
	"slices"
	"strings"

	"signet/internal/strictyaml"
)

// isPattern reports whether a rule's claim has a wildcard.
func (c claim) isPattern() bool { return strings.Contains(c.value, "*") }

// IsPattern reports whether the value has a wildcard.
func (c RequiredClaim) IsPattern() bool { return strings.Contains(c.Value, "*") }

// restrictsNothing reports whether c has only wildcards and separators, apart from the prefix
// that every Kubernetes service account has.
func (c claim) restrictsNothing() bool {
	return c.isPattern() && strings.Trim(strings.TrimPrefix(c.value, "system:serviceaccount:"), "*:/") == ""
}

// wildcardHost matches a URL with a wildcard before its path. Whoever has a similar host name or
// SPIFFE trust domain could satisfy such a pattern.
var wildcardHost = regexp.MustCompile(`^([^/]*\*[^/]*://|[^/]*://[^/]*\*)`)

// hasWildcardDomain reports whether c is an email address whose domain is not exact. Anyone can
// register a similar domain, or create a Google Cloud project with a similar name.
func (c claim) hasWildcardDomain() bool {
	isAddress := c.name == "email" || (strings.Contains(c.value, "@") && !strings.ContainsAny(c.value, ":/"))
	return isAddress && strings.LastIndex(c.value, "*") > strings.LastIndex(c.value, "@")
}

// wholeRepository matches a subject that means all of a GitHub repository's jobs in other products.
var wholeRepository = regexp.MustCompile(`^repo:[^:]+:\*$`)

// checkWildcards validates the patterns among the claims that an `assertions` rule requires.
func checkWildcards(rule *strictyaml.Map, required []claim) {
	reject := func(c claim, problem, remedy string) {
		if c.name == "sub" {
			rule.Reject("subject", strictyaml.Quote(c.value)+" "+problem, remedy)
		} else {
			rule.Reject("claims", c.path()+" "+problem, remedy)
		}
	}

	for _, c := range required {
		if problem, remedy := checkPattern(c.value); problem != "" {
			reject(c, problem, remedy)
		} else if wildcardHost.MatchString(c.value) {
			reject(c, "has a wildcard in its trust domain or host", `use * only in the path, as in "spiffe://example.com/ns/preview-*/sa/web"`)
		} else if c.hasWildcardDomain() {
			reject(c, "has a wildcard in its domain", `use * only before the @, as in "deploy-*@example.com", and repeat the rule for each domain`)
		} else if c.name == "sub" && wholeRepository.MatchString(c.value) {
			reject(c, "matches only pull requests, because * does not match : or /", "match repository_id and ref in the rule's `claims` instead")
		}
	}
	if len(required) > 0 && !slices.ContainsFunc(required, func(c claim) bool { return !c.restrictsNothing() }) {
		reject(required[0], "has only wildcards, so the rule restricts nothing", `add the text that only your workloads share, as in "preview-*", or require an exact claim`)
	}
}
