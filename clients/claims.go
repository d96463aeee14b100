package clients

import (
	"iter"
	"slices"
	"strings"

	"signet/internal/strictjson"
	"signet/internal/strictyaml"
)

// A claim is a name and value that a rule requires or that a token contains. A nested claim's
// name is its path, joined with pathSeparator. The registry's fingerprint covers this struct,
// so fields must not be added to it.
type claim struct{ name, value string }

// pathSeparator is invalid UTF-8, which neither tokens nor clients files can contain, so a
// top-level name can never be mistaken for a path.
const pathSeparator = "\xff"

// path returns the claim's name for messages, such as "kubernetes.io > namespace".
func (c claim) path() string { return strings.ReplaceAll(c.name, pathSeparator, " > ") }

func compareClaims(a, b claim) int { return strings.Compare(a.name, b.name) }

// allMembers yields a token's members and those of its nested objects, each named by its
// path. It does not descend into arrays.
func allMembers(token []strictjson.Member) iter.Seq[strictjson.Member] {
	return func(yield func(strictjson.Member) bool) {
		for _, m := range token {
			if !yield(m) {
				return
			}
			if len(m.Value) == 0 || m.Value[0] != '{' {
				continue
			}
			members, _ := strictjson.Split(m.Value) // validated with the token
			for nested := range allMembers(members) {
				nested.Name = m.Name + pathSeparator + nested.Name
				if !yield(nested) {
					return
				}
			}
		}
	}
}

// claimsOf returns every name and value in the token that a rule could match. A rule can
// match a string claim or any element of a string array. For claims other than sub, it can
// also match the raw JSON value, such as true or 17.
func claimsOf(token []strictjson.Member) map[claim]bool {
	set := map[claim]bool{}
	for m := range allMembers(token) {
		var text string
		var list []string
		switch {
		case m.Decode(&text):
			set[claim{m.Name, text}] = true
		case m.Decode(&list):
			for _, element := range list {
				set[claim{m.Name, element}] = true
			}
		}
		if m.Name != "sub" {
			set[claim{m.Name, string(m.Value)}] = true
		}
	}
	return set
}

// claimsSetting parses a rule's claims setting. remedy is the advice to give if the setting
// lists a registered claim.
func claimsSetting(item *strictyaml.Map, remedy string) []claim {
	var required []claim
	for path, value := range item.Map("claims").NestedStrings() {
		c := claim{strings.Join(path, pathSeparator), value}
		required = append(required, c)
		if strings.Contains(value, "*") {
			item.Reject("claims", c.path()+" contains *, but wildcards are not supported here", "use the exact value, or another claim that the tokens share")
		}
		if slices.Contains([]string{"iss", "sub", "aud", "exp", "nbf", "iat", "jti"}, path[0]) {
			item.Reject("claims", path[0]+" is validated separately and cannot be listed here", remedy)
		}
	}
	slices.SortFunc(required, compareClaims)
	return required
}
