package clients

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"signet/internal/finding"
	"signet/internal/strictyaml"
)

// overlapWarnings warns about each client whose `assertions` rule has the same issuer and
// audience as any client's `users` rule. A user's token could then be used to authenticate
// as the client with the `assertions` rule. Requiring different claim values does not
// prevent this, because a claim may be an array that satisfies both rules.
func (r *Registry) overlapWarnings(clients map[string]*Client) map[*file][]finding.Finding {
	type target struct{ issuer, audience string }
	targetOf := func(issuer Issuer, audience string) target { return target{issuer.Key(), r.requiredAudience(audience)} }
	userClients := map[target]string{} // the first client with such a users rule
	for _, id := range slices.Sorted(maps.Keys(clients)) {
		for _, u := range clients[id].users {
			if u.Issuer().URL != "" {
				t := targetOf(u.Issuer(), u.Audience)
				userClients[t] = cmp.Or(userClients[t], id)
			}
		}
	}
	warnings := map[*file][]finding.Finding{}
	for _, f := range r.files {
		for _, id := range slices.Sorted(maps.Keys(f.validClients)) {
			for _, rule := range clients[id].assertions {
				other := userClients[targetOf(rule.issuer, rule.issuer.Audience)]
				if other == "" {
					continue
				}
				entry := cmp.Or(f.contents.clients[id], f.validClients[id])
				at := strictyaml.Position{Line: entry.line, Field: entry.field + ".assertions"}
				warnings[f] = append(warnings[f], at.Finding(finding.Warn,
					fmt.Sprintf("has the same issuer (%s) and audience as a users rule of client %s, so a user's token could authenticate as %s", rule.name, other, id),
					"set a different `audience` in the users rule, such as the application's client ID at the issuer"))
				break
			}
		}
	}
	return warnings
}

// requiredAudience returns a string that is equal for the `audience` settings of issuers and
// rules that accept the same aud claims.
func (r *Registry) requiredAudience(setting string) string {
	audience := cmp.Or(setting, r.cfg.Issuer)
	if isBareOrigin(audience) {
		audience += "/" // see isSameAudience
	}
	return audience
}
