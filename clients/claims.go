package clients

import (
	"bytes"
	"iter"
	"slices"
	"strings"

	"signet/internal/strictjson"
	"signet/internal/strictyaml"
)

// A claim is a name-value pair that a rule requires or that a token contains. The name of a
// nested claim is its path, with the elements joined by pathSeparator.
type claim struct{ name, value string }

// pathSeparator separates the elements of a nested claim's path. It is invalid UTF-8 and
// cannot appear in a token or a clients file, so a top-level name can never be mistaken for
// a path.
const pathSeparator = "\xff"

// path returns the claim's name as it is shown in messages, such as "kubernetes.io >
// namespace".
func (c claim) path() string { return strings.ReplaceAll(c.name, pathSeparator, " > ") }

func compareClaims(a, b claim) int { return strings.Compare(a.name, b.name) }

// allMembers yields the JSON members of a token, including the members of nested objects.
// Each member is named by its path. Objects inside arrays are not visited.
func allMembers(token []strictjson.Member) iter.Seq[strictjson.Member] {
	return func(yield func(strictjson.Member) bool) {
		for _, m := range token {
			if !yield(m) {
				return
			}
			if len(m.Value) == 0 || m.Value[0] != '{' {
				continue
			}
			members, _ := strictjson.Split(m.Value) // already validated as part of the token
			for nested := range allMembers(members) {
				nested.Name = m.Name + pathSeparator + nested.Name
				if !yield(nested) {
					return
				}
			}
		}
	}
}

// A claimSet holds everything in a token that a rule could match. A rule can match a string
// claim or any element of a string array. For claims other than sub, an exact value can also
// match the raw JSON value, such as true or 17. A pattern cannot, because its * would match
// null, false and the punctuation of an array.
type claimSet struct {
	exact map[claim]bool
	texts map[string][]string // the strings, by claim name
	email EmailStatus
}

// satisfies reports whether the token matches a rule that requires the given claims.
func (s claimSet) satisfies(rule []claim) bool {
	return !slices.ContainsFunc(rule, s.lacks) && s.objection(rule) == ""
}

// objection says what a token that has all of a rule's claims still needs, if anything.
func (s claimSet) objection(rule []claim) string {
	switch {
	case s.email == EmailUnverified && slices.ContainsFunc(rule, claim.isEmail):
		return needsVerifiedEmail
	case s.texts["ref_path"] != nil && hasBareRef(rule): // only GitLab sends that claim, under any URL
		return "ref_type in the rule, because GitLab's ref does not tell a branch from a tag"
	case s.exact[pullRequestTarget] && excludesPullRequestTarget(rule):
		return needsEvent
	}
	return ""
}

// lacks reports whether the token fails to satisfy a rule's claim.
func (s claimSet) lacks(required claim) bool {
	if !required.isPattern() {
		return !s.exact[required]
	}
	return !slices.ContainsFunc(s.texts[required.name], func(text string) bool { return MatchPattern(required.value, text) })
}

func claimsOf(token []strictjson.Member) claimSet {
	set := claimSet{exact: map[claim]bool{}, texts: map[string][]string{}, email: EmailStatusOf(token)}
	for m := range allMembers(token) {
		var text string
		var list []string
		switch { // a failed Decode is slow
		case bytes.HasPrefix(m.Value, []byte(`"`)) && m.Decode(&text):
			set.texts[m.Name] = []string{text}
		case bytes.HasPrefix(m.Value, []byte("[")) && m.Decode(&list):
			set.texts[m.Name] = list
		}
		for _, text := range set.texts[m.Name] {
			set.exact[claim{m.Name, text}] = true
		}

		if m.Name != "sub" {
			set.exact[claim{m.Name, string(m.Value)}] = true
		}
	}
	return set
}

// ruleItems returns the rules in the list under key.
func ruleItems(m *strictyaml.Map, key string) []*strictyaml.Map {
	items := m.Maps(key)
	for _, item := range items {
		item.SetListRemedy("use a string; to accept any one of several values, repeat the rule for each value")
	}
	return items
}

// claimsSetting parses a rule's `claims` setting. The remedy argument is the advice to
// include in the error if the setting lists a registered claim, such as iss or sub.
func claimsSetting(item *strictyaml.Map, remedy string) []claim {
	var required []claim
	item.Map("claims").NestedStrings(func(path []string, value string) {
		required = append(required, claim{strings.Join(path, pathSeparator), value})
		if slices.Contains([]string{"iss", "sub", "aud", "exp", "nbf", "iat", "jti"}, path[0]) {
			item.Reject("claims", path[0]+" is validated separately and cannot be listed here", remedy)
		}
	})
	slices.SortFunc(required, compareClaims)
	return required
}

// CanSendDetails reports whether the client may send authorization_details with a refresh.
func (c *Client) CanSendDetails() bool {
	return c.Allows(GrantIssue) && c.AllowsClaim("authorization_details")
}
