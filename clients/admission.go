package clients

import (
	"crypto/sha256"
	"encoding/base64"
	"slices"
	"strconv"
	"strings"
)

// An Admission lists the conditions of `users` rules that a user's token has met. A session stores
// it, so that a later version of the rules can be applied without the token. It is a sequence of
// hashes, each of conditionLen characters.
//
// Sessions outlast releases, so what [Registry.conditions] returns for a rule must never change.
type Admission string

// conditionLen is short because only operators choose the text that is hashed.
const conditionLen = 8

// maxConditions limits the size of a session whose user satisfies very many rules.
const maxConditions = 32

// hadMayAct is the condition that the user's token has a may_act claim.
var hadMayAct = hashCondition(MayActClaim)

// AdmissionBy returns the admission of a user whose token satisfies all of the rules, of which the
// first applies. The others count if they would have started the same session, so that removing the
// rule for one of a user's groups does not log out a member of two.
func (r *Registry) AdmissionBy(rules []UserRule) Admission {
	var met []string
	for _, u := range rules {
		same := u.prefix == rules[0].prefix && u.claim == rules[0].claim && u.ScopeClaim == rules[0].ScopeClaim
		if same && len(met) < maxConditions {
			met = append(met, r.conditions(u)...)
			met = slices.Compact(slices.Sorted(slices.Values(met)))
		}
	}
	return Admission(strings.Join(met, ""))
}

// Admits reports whether one of c's `users` rules requires nothing but conditions of a.
func (r *Registry) Admits(c *Client, a Admission) bool {
	unmet := func(condition string) bool { return !a.has(condition) }
	return slices.ContainsFunc(c.users, func(u UserRule) bool {
		ignoresMayAct := a.has(hadMayAct) && !u.matchesMayAct() // the rule would have rejected the token
		return u.Issuer().URL != "" && !ignoresMayAct && !slices.ContainsFunc(r.conditions(u), unmet)
	})
}

// Admissions returns, for each of c's `users` rules, the admission of a user who satisfies no other.
func (r *Registry) Admissions(c *Client) (all []Admission) {
	for _, u := range c.users {
		if u.Issuer().URL != "" {
			all = append(all, r.AdmissionBy([]UserRule{u}))
		}
	}
	return all
}

func (a Admission) has(condition string) bool {
	for ; len(a) >= conditionLen; a = a[conditionLen:] {
		if string(a[:conditionLen]) == condition {
			return true
		}
	}
	return false
}

// conditions returns the hashes of what u requires. It leaves out the issuer's name and keys, which
// say nothing about the user. The audience counts, because many providers decide who may log in for
// each application. So does a scope_claim, because it has limited the session's scope.
func (r *Registry) conditions(u UserRule) []string {
	all := []string{hashCondition("user", u.Issuer().Key(), r.requiredAudience(u.Audience), u.prefix, u.claim)}
	if u.ScopeClaim != "" {
		all = append(all, hashCondition("scope_claim", u.ScopeClaim))
	}

	for _, required := range u.token.claims {
		all = append(all, hashCondition("claim", required.name, required.value))
	}
	if u.matchesMayAct() {
		all = append(all, hadMayAct)
	}
	if u.needsEmailFlag() {
		all = append(all, hashCondition("claim", "email_verified", "true"))
	}
	return all
}

func hashCondition(parts ...string) string {
	text := make([]byte, 0, 256)
	for _, part := range parts {
		text = strconv.AppendInt(text, int64(len(part)), 10)
		text = append(text, ':')
		text = append(text, part...)
	}
	sum := sha256.Sum256(text)
	return base64.RawURLEncoding.EncodeToString(sum[:conditionLen*6/8])
}
