package clients

import (
	"slices"
	"strings"
)

// A SubjectRule says for which users a client can obtain tokens. Replicas store its JSON form.
type SubjectRule struct {
	Patterns  []string `json:"patterns,omitempty"`  // `subjects`, if the client has the issue grant
	Prefixes  []string `json:"prefixes,omitempty"`  // those of the `users` rules
	Exchanges bool     `json:"exchanges,omitempty"` // an exchange keeps the subject of another client's token
}

func (c *Client) subjectRule() SubjectRule {
	rule := SubjectRule{Exchanges: len(c.Exchanges) > 0}
	if c.Allows(GrantIssue) {
		rule.Patterns = c.subjects
	}
	for _, u := range c.users {
		if u.Issuer().URL != "" && !slices.Contains(rule.Prefixes, u.prefix) {
			rule.Prefixes = append(rule.Prefixes, u.prefix)
		}
	}
	return rule
}

// starts reports whether the client can obtain a token for subject without another client's.
func (r SubjectRule) starts(subject string) bool {
	if !isSubject(subject) || strings.Contains(subject, "*") { // see matchAny
		return false
	}
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(subject, prefix) && subject != prefix }
	return matchAny(r.Patterns, subject) || slices.ContainsFunc(r.Prefixes, hasPrefix)
}

// A Roster maps client IDs to their rules. It is all that a host without the clients files needs to
// recognize a mistyped name.
type Roster map[string]SubjectRule

// Roster returns the current clients, including the disabled and invalid ones.
func (r *Registry) Roster() Roster { return r.freshSnapshot().roster() }

func (s *snapshot) roster() Roster {
	roster := make(Roster, len(s.knownClients))
	for id, c := range s.knownClients {
		roster[id] = c.subjectRule()
	}
	return roster
}

// Add makes r allow whatever other does.
func (r Roster) Add(other Roster) {
	for id, rule := range other {
		r[id] = SubjectRule{
			Patterns:  slices.Concat(r[id].Patterns, rule.Patterns),
			Prefixes:  slices.Concat(r[id].Prefixes, rule.Prefixes),
			Exchanges: r[id].Exchanges || rule.Exchanges,
		}
	}
}

// MayHaveClient reports whether r has the client.
func (r Roster) MayHaveClient(id string) bool {
	_, listed := r[id]
	return listed
}

// MayHaveSubject is like [Registry.MayHaveSubject], except that a rejected entry allows no user.
func (r Roster) MayHaveSubject(id, subject string) bool {
	return mayHaveSubject(r, func(rule SubjectRule) SubjectRule { return rule }, id, subject)
}

// MayHaveClient reports whether the client has an entry, or may have one that was rejected.
func (r *Registry) MayHaveClient(id string) bool {
	_, listed := r.Lookup(id)
	return listed || len(r.Errors()) > 0
}

// MayHaveSubject reports whether a client could obtain a token for subject under the current
// entries. An empty ID stands for any client. The result is true if the entries cannot tell,
// because they lack the client or were rejected.
func (r *Registry) MayHaveSubject(id, subject string) bool {
	known := r.freshSnapshot().knownClients
	_, isClient := known[subject]
	return mayHaveSubject(known, (*Client).subjectRule, id, subject) || (!isClient && len(r.Errors()) > 0)
}

// mayHaveSubject is generic so that a request need not build a roster.
func mayHaveSubject[C any](known map[string]C, ruleOf func(C) SubjectRule, id, subject string) bool {
	if _, isClient := known[subject]; isClient {
		return id == "" || id == subject
	}

	if id != "" {
		client, ok := known[id]
		if !ok {
			return true
		}
		if rule := ruleOf(client); !rule.Exchanges {
			return rule.starts(subject)
		}
	}

	for _, c := range known {
		if ruleOf(c).starts(subject) {
			return true
		}
	}
	return false
}
