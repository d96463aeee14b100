package clients

// This file connects a client's rules to their issuers, which may be in other files.

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"signet/internal/finding"
	"signet/internal/strictyaml"
)

// resolve returns an entry's client with its issuer references resolved, and the violations that
// depend on those issuers. A rule with such a violation gets an Issuer that has only its Name, and
// so matches no token even if the entry is kept.
func (r *Registry) resolve(f *file, entry *fileEntry) (resolved *Client, violations []finding.Finding) {
	c := entry.client
	if len(c.assertions) == 0 && len(c.users) == 0 {
		return c, nil
	}

	resolveRule := func(rule tokenRule, check func(tokenRule) (problem, remedy string)) tokenRule {
		var problem, remedy string
		rule.issuer, problem, remedy = r.lookupIssuer(f, rule.name)
		_, key := splitField(rule.at.Field)
		if rule.issuer.URL != "" {
			problem, remedy = check(rule)
			key = strings.TrimSuffix(key, ".issuer")
		}
		if problem != "" {
			rule.issuer = Issuer{Name: rule.name}
			rule.at.Field = entry.field + "." + key
			violation := rule.at.Finding(finding.Fail, problem, remedy)
			if _, own := f.issuers[rule.name]; !own && len(r.issuers[rule.name]) == 0 {
				violation.Topic = UnknownIssuer
			}
			violations = append(violations, violation)
		}
		rule.at = strictyaml.Position{} // so that identical entries in two files compare equal
		return rule
	}

	resolved = new(*c)
	resolved.assertions = nil
	for _, rule := range c.assertions {
		resolved.assertions = append(resolved.assertions, resolveRule(rule, tokenRule.checkOpen))
	}

	resolved.users = nil
	for _, u := range c.users {
		u.token = resolveRule(u.token, func(rule tokenRule) (problem, remedy string) { return r.checkDefaultSubject(entry, rule) })
		u.Audience = cmp.Or(u.Audience, u.Issuer().Audience)
		resolved.users = append(resolved.users, u)
	}
	return resolved, violations
}

// UnknownIssuer is the [finding.Finding.Topic] of a rule whose issuer no file defines.
const UnknownIssuer = "unknown issuer"

// lookupIssuer resolves an issuer name that is referenced in f. A rejected issuer does not
// invalidate the clients that reference it. Instead, it resolves to an Issuer that has only
// its Name set.
func (r *Registry) lookupIssuer(f *file, name string) (issuer Issuer, problem, remedy string) {
	if own, ok := f.issuers[name]; ok {
		return own, "", ""
	}
	found := r.issuers[name]
	if len(found) == 0 {
		return Issuer{}, "unknown issuer " + strictyaml.Quote(name), r.issuerRemedy(name)
	}
	if other := r.issuerConflicts[name]; other != nil {
		problem = fmt.Sprintf("%s and %s have conflicting definitions of issuer %s", filepath.Base(found[0].file.path), filepath.Base(other.path), name)
		return Issuer{}, problem, "define the intended issuer in this file"
	}
	issuer, _ = found[0].entry.(Issuer)
	return issuer, "", ""
}

// updateIssuerHints indexes the issuers, because thousands of rules may each need a remedy.
func (r *Registry) updateIssuerHints() {
	r.issuerHints = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(r.issuers)) { // sorted to keep the message deterministic
		issuer, _ := r.issuers[name][0].entry.(Issuer)
		for _, hint := range []string{strings.ToLower(name), strings.ToLower(issuer.URL)} {
			r.issuerHints[hint] = cmp.Or(r.issuerHints[hint], name)
		}
	}
}

// issuerRemedy returns advice for fixing a reference to an unknown issuer. If name is the
// URL of a known issuer, or differs from that issuer's name only in case, the advice
// suggests that issuer.
func (r *Registry) issuerRemedy(name string) string {
	if other := r.issuerHints[strings.ToLower(name)]; other != "" {
		return "use the issuer's name, " + other
	}
	if !issuerNamePattern.MatchString(name) {
		return "use a name from the issuers list"
	}
	return "define it with `issuers: [{name: " + name + ", issuer: URL}]`"
}
