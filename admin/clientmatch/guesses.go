package clientmatch

// This file guesses the values by which a claim fails or meets a condition.

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"signet/clients"
)

// otherValues returns values that may fail a rule's condition, beginning with the closest to old. They
// keep its type and a list's other elements, except for the last value, which removes the claim.
func (m Matcher) otherValues(old json.RawMessage, r rule, c clients.RequiredClaim) (values []json.RawMessage) {
	var text string
	var list []string
	if json.Unmarshal(old, &list) != nil && json.Unmarshal(old, &text) != nil {
		text = string(old) // a boolean or a number
	}
	meets := func(text string) bool { return text == c.Value || clients.MatchPattern(c.Value, text) }
	for _, edit := range edits(c) {
		edited := slices.Clone(list)
		for i, element := range list {
			if meets(element) {
				edited[i] = edit(element)
			}
		}
		if slices.ContainsFunc(list, meets) || meets(text) {
			values = append(values, sameType(old, edit(text), edited))
		}
	}

	// A scope_claim rejects all of those, but accepts some of the client's scopes.
	if client, _ := m.registry.Lookup(r.at.Client); r.isForUsers() && slices.Equal(c.Path, []string{r.ScopeClaim}) {
		values = append(values, []byte("null"))
		for _, scope := range slices.Concat(list, client.ScopesAt(client.Audiences[0])) {
			scope = strings.ReplaceAll(scope, "*", "x")
			values = append(values, sameType(old, scope, []string{scope}))
		}
	}
	return append(values, []byte("null"))
}

// edits returns small changes to a value that meets c. A stranger with one of them also notices the
// likeliest ways to widen c, such as a new wildcard, or a wildcard that takes in the text beside it.
func edits(c clients.RequiredClaim) (all []func(string) string) {
	replace := func(old, with string) {
		all = append(all, func(text string) string { return strings.ReplaceAll(text, old, with) })
	}
	if c.Value == "true" || c.Value == "false" {
		replace(c.Value, strconv.FormatBool(c.Value != "true"))
	} else if _, err := strconv.Atoi(c.Value); err == nil {
		replace(c.Value, c.Value+"0")
	}
	for n, literal := range strings.Split(c.Value, "*") {
		if letters := []rune(strings.Trim(literal, ":/")); c.IsPattern() && len(letters) > 0 {
			old, i := string(letters), 0
			if n == 0 {
				i = len(letters) - 1
			}
			if letters[i] == 'x' {
				letters[i] = 'y'
			} else {
				letters[i] = 'x'
			}
			replace(old, string(letters))
		}
	}
	for _, format := range []string{"%s-other", "other-%s", "other/%s"} { // a wildcard matches no slash
		all = append(all, func(text string) string { return fmt.Sprintf(format, text) })
	}
	return all
}

// meeting returns the changes by which claims would also meet the conditions of a users rule.
func meeting(claims object, rule clients.Rule) object {
	changes := object{}
	for _, c := range rule.Claims {
		var list []string
		old := claims.at(c.Path)
		_ = json.Unmarshal(old, &list) // fails for other types, which get only the value
		if !slices.Contains(list, c.Value) {
			changes = changes.with(c.Path, sameType(old, c.Value, append(list, c.Value)))
		}
	}
	return changes
}

// sameType returns list if old is a list, and otherwise text, which is a string unless old is not.
func sameType(old json.RawMessage, text string, list []string) json.RawMessage {
	switch {
	case old != nil && old[0] == '[':
		return []byte(flow(list))
	case old != nil && old[0] != '"' && json.Valid([]byte(text)):
		return []byte(text)
	}
	return []byte(flow(text))
}
