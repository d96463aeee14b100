package clientmatch

// This file finds the conditions that a tested rule could lose unnoticed. It removes each in turn,
// and repeats the checks.

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"signet/clients"
	"signet/clients/assertion"
	"signet/internal/logsafe"
)

// A Condition is a part of a tested rule that it could lose without failing its client's tests.
type Condition struct {
	RuleProblem

	Setting string   `json:"setting"` // claims, subject, scope_claim or issuer
	Claim   []string `json:"claim"`   // nil for the issuer; a nested claim has several elements
	// Suggestion is a stranger that tests the condition, as a line for `reject` in the file Test. It
	// is empty if none was found.
	Suggestion Optional `json:"suggestion"`
	Test       string   `json:"test"`
}

// untestedConditions returns the conditions of r whose removal fails no check. own has the passed
// checks of the rule's tests. It begins with a caller, whose strangers are the likeliest to fail.
// all has those of the client's tests. Another client's do not count, because its team may delete them.
func (m Matcher) untestedConditions(ctx context.Context, r rule, own, all []Check) (found []Condition) {
	for _, removal := range m.removals(r) {
		notices := func(c Check) bool { return removal.isNoticedBy(ctx, c) }
		if slices.ContainsFunc(own[1:], notices) || slices.ContainsFunc(all, notices) {
			continue
		}

		suggestion, remedy := removal.suggest(ctx, own[0])
		if remedy == "" && removal.admitsNoOneElse() {
			continue
		}

		change := "lose its condition " + removal.name
		if removal.signer != "" {
			change = "accept the keys of issuer " + removal.signer
		}
		remedy = cmp.Or(remedy, removal.redundancy(), "add a stranger that only this condition keeps out, or another caller whose `user` or `scope` depends on it")
		found = append(found, Condition{
			RuleProblem: RuleProblem{r.at, logsafe.Text("could " + change + " without failing its client's tests; " + remedy)},
			Setting:     removal.setting,
			Claim:       removal.condition.Path,
			Suggestion:  Optional(suggestion),
			Test:        own[0].File,
		})
	}
	return found
}

// A removal compares the clients before and after a rule has lost a condition.
type removal struct {
	before, after Matcher
	rule          rule
	relaxed       clients.Rule // the rule without the condition

	setting, name string // of the condition
	// Either the rule no longer requires condition, or it accepts the keys of the issuer named signer.
	condition clients.RequiredClaim
	signer    string
}

// removals returns one removal for each of the rule's conditions. If other keys can sign tokens with
// the rule's iss, as another cluster's can, its issuer's entry could get them by mistake. Each such
// source of keys has its own removal, because a stranger from one says nothing about the others.
func (m Matcher) removals(r rule) (all []removal) {
	add := func(one removal) {
		one.before, one.after, one.rule = m, m, r
		one.after.registry = m.registry.WithWiderRule(r.at, one.relaxed)
		all = append(all, one)
	}

	for n, condition := range r.Conditions() {
		if r.Implies(condition) { // no test could notice its removal
			continue
		}
		one := removal{relaxed: r.WithoutCondition(n), condition: condition, setting: "claims", name: strings.Join(condition.Path, " > ")}
		if n == len(r.Claims) {
			one.setting, one.name = "scope_claim", "scope_claim"
		} else if one.name == "sub" && !r.isForUsers() {
			one.setting, one.name = "subject", "subject"
		}
		add(one)
	}

	seen := map[clients.KeySource]bool{r.Issuer.Keys: true}
	for _, other := range m.registry.Issuers(r.Issuer.URL) {
		if !seen[other.Keys] {
			seen[other.Keys] = true
			one := removal{relaxed: r.Rule, signer: other.Name, setting: "issuer", name: "issuer"}
			one.relaxed.Issuer.Keys = other.Keys
			add(one)
		}
	}
	return all
}

// isNoticedBy reports whether a passed check fails after the removal.
func (r removal) isNoticedBy(ctx context.Context, c Check) bool {
	if !r.affects(c) {
		return false
	}
	// This is the stranger that authors think of first. The rule would keep it out even without its
	// event_name, but would then admit the other events.
	if c.Stranger != "" && r.condition.IsEventOfOutsider(c.trial.token.Claims) {
		return true
	}

	again, _ := r.after.check(ctx, c.test, c.candidate)
	return !again.Passed
}

// affects reports whether a check's token has the signer and the claims of the relaxed rule.
func (r removal) affects(c Check) bool {
	if c.trial == nil || c.trial.keys != r.relaxed.Issuer.Keys {
		return false
	}
	claims := c.trial.token.Claims
	if r.rule.isForUsers() {
		claims, _ = assertion.UserClaims(c.trial.token)
	}
	return clients.RuleMatcher(claims)(r.relaxed)
}

// admitsNoOneElse reports whether the client already has a rule for the signer's tokens that the
// relaxed rule would match. A workload that runs in both clusters has no stranger in either.
func (r removal) admitsNoOneElse() bool {
	return r.signer != "" && slices.ContainsFunc(r.siblings(), func(other rule) bool {
		hides := r.rule.isForUsers() && other.at.Precedes(r.rule.at) && other.Hides(r.relaxed)
		return hides || r.isReplacedBy(other)
	})
}

// siblings returns the client's other rules of the same kind.
func (r removal) siblings() []rule {
	return slices.DeleteFunc(slices.Clone(r.before.byClient[r.rule.at.Client]), func(other rule) bool {
		return other.at.Rule == r.rule.at.Rule || other.isForUsers() != r.rule.isForUsers()
	})
}

// isReplacedBy reports whether other admits all callers of the relaxed rule, with the same result.
func (r removal) isReplacedBy(other rule) bool {
	return other.Subject == r.relaxed.Subject && other.ScopeClaim == r.relaxed.ScopeClaim && other.Covers(r.relaxed)
}

// redundancy explains why no test can notice the removal, or returns "" if it knows no reason.
func (r removal) redundancy() string {
	siblings := r.siblings()
	if n := slices.IndexFunc(siblings, r.isReplacedBy); n >= 0 {
		name := siblings[n].at.Rule
		// The rule may keep some users from a rule between the two.
		if r.rule.isForUsers() && n > 0 && r.rule.at.Precedes(siblings[n-1].at) {
			return "the condition is redundant, because " + name + " gives the same result without it; remove the condition, or narrow " + name
		}
		return "the rule is redundant, because " + name + " admits all of its callers with the same result; keep only the rule that you intend"
	}

	limitsScope := func(c clients.RequiredClaim) bool { return slices.Equal(c.Path, []string{r.rule.ScopeClaim}) }
	if limitsScope(r.condition) && slices.ContainsFunc(r.rule.Claims, limitsScope) {
		return "the condition is redundant, because `claims` and `scope_claim` both restrict " + r.rule.ScopeClaim + " with the same result; keep only one of them"
	}
	return ""
}
