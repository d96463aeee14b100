package clients

// This file lets `signet client match` and `signet client test` name a rule, and try tokens against a
// wider version of it.

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"signet/internal/logsafe"
	"signet/internal/strictjson"
)

// A RuleLocation identifies an item of a client's `assertions` or `users`.
type RuleLocation struct {
	Client string `json:"client"`
	Rule   string `json:"rule"` // such as assertions[0]
	File   string `json:"file"` // safe to print
	Line   int    `json:"line"`

	index int // among the client's assertions, followed by its users
}

// RuleLocations returns the rules of every client entry, sorted by file and client ID.
func (r *Registry) RuleLocations() (all []RuleLocation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, f := range r.files {
		for _, id := range slices.Sorted(maps.Keys(f.contents.clients)) {
			written := f.contents.clients[id].client // a resolved client's rules have no positions
			for n, rule := range written.assertions {
				all = append(all, RuleLocation{id, fmt.Sprintf("assertions[%d]", n), logsafe.Text(f.path), rule.at.Line, n})
			}
			for n, rule := range written.users {
				all = append(all, RuleLocation{id, fmt.Sprintf("users[%d]", n), logsafe.Text(f.path), rule.token.at.Line, len(written.assertions) + n})
			}
		}
	}
	return all
}

// RuleAt returns a rule. The registry must have no errors.
func (r *Registry) RuleAt(l RuleLocation) Rule {
	c := r.current.Load().clients[l.Client]
	return slices.Concat(c.Assertions(), c.Users())[l.index]
}

// Precedes reports whether l comes before another rule of the same client.
func (l RuleLocation) Precedes(other RuleLocation) bool { return l.index < other.index }

// FindAssertion returns the [RuleLocation.Rule] of the first `assertions` rule for the named issuer
// that token matches. There must be one.
func (c *Client) FindAssertion(issuer string, token []strictjson.Member) string {
	tokenClaims := claimsOf(token)
	matches := func(rule tokenRule) bool { return rule.name == issuer && tokenClaims.satisfies(rule.claims) }
	return fmt.Sprintf("assertions[%d]", slices.IndexFunc(c.assertions, matches))
}

// FindUserRule is like [Client.FindAssertion], for the first `users` rule that satisfies matches.
func (c *Client) FindUserRule(matches func(UserRule) bool) string {
	return fmt.Sprintf("users[%d]", slices.IndexFunc(c.users, matches))
}

// Conditions returns the rule's Claims, followed by its scope_claim, if any, without a Value.
func (r Rule) Conditions() []RequiredClaim {
	if r.ScopeClaim == "" {
		return r.Claims
	}
	return append(slices.Clip(r.Claims), RequiredClaim{Path: []string{r.ScopeClaim}})
}

// WithoutCondition returns a copy of the rule that lacks the nth of its [Rule.Conditions].
func (r Rule) WithoutCondition(n int) Rule {
	if n == len(r.Claims) {
		r.ScopeClaim = ""
	} else {
		r.Claims = slices.Delete(slices.Clone(r.Claims), n, n+1)
	}
	return r
}

// RuleMatcher returns a function that reports whether token has a rule's Claims. The function ignores
// the issuer and the audience.
func RuleMatcher(token []strictjson.Member) func(Rule) bool {
	lacks := claimsOf(token).lacks
	return func(r Rule) bool {
		return !slices.ContainsFunc(r.Claims, func(c RequiredClaim) bool { return lacks(c.claim()) })
	}
}

func (c RequiredClaim) claim() claim { return claim{strings.Join(c.Path, pathSeparator), c.Value} }

// WithWiderRule returns a separate registry, in which the rule at l has the Claims, the ScopeClaim and
// the issuer's Keys of wider. The registry is only for trying tokens that those keys have signed, and
// wider must require no claim that the rule does not.
func (r *Registry) WithWiderRule(l RuleLocation, wider Rule) *Registry {
	snap := *r.current.Load()
	c := new(*snap.clients[l.Client])
	c.assertions, c.users = slices.Clone(c.assertions), slices.Clone(c.users)
	snap.wider = &widerRule{client: c}

	widen := func(rule *tokenRule) {
		rule.issuer.Keys, rule.claims = wider.Issuer.Keys, wider.claims()
	}
	if n := l.index - len(c.assertions); n >= 0 {
		widen(&c.users[n].token)
		c.users[n].ScopeClaim = wider.ScopeClaim
	} else {
		widen(&c.assertions[l.index])
		snap.wider.assertion = &c.assertions[l.index]
		snap.addIssuer(c.assertions[l.index].issuer)
	}

	widened := &Registry{}
	widened.current.Store(&snap)
	return widened
}

// A widerRule overrides one client of a snapshot, which is far cheaper than copying thousands.
type widerRule struct {
	client    *Client
	assertion *tokenRule // nil if the rule is one of `users`
}

// matches reports whether a workload's token satisfies the rule. Its client is then the value that
// the index has, or else the client would compete with itself.
func (w *widerRule) matches(issuer Issuer, token claimSet) bool {
	return w.assertion != nil && w.assertion.issuer == issuer && token.satisfies(w.assertion.claims)
}

// lookup returns one of the known clients, or nil.
func (s *snapshot) lookup(id string) *Client {
	if s.wider != nil && s.wider.client.ID == id {
		return s.wider.client
	}

	c := s.knownClients[id]
	if c == rejectedClient {
		return &Client{ID: id, Rejected: true}
	}
	return c
}

// addIssuer adds an issuer to a copy of a snapshot, without modifying the original.
func (s *snapshot) addIssuer(issuer Issuer) {
	if key := issuer.Key(); !slices.Contains(s.issuers[key], issuer) {
		s.issuers = maps.Clone(s.issuers)
		s.issuers[key] = append(slices.Clip(s.issuers[key]), issuer)
	}
}
