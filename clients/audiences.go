package clients

import (
	"slices"

	"signet/internal/strictyaml"
)

// audiences reads a list whose items are audiences or {audience, scopes} mappings. It stores the
// scopes of each mapping in own.
func (p *parser) audiences(m *strictyaml.Map, own map[string][]string) []string {
	var names []strictyaml.StringItem
	for _, item := range m.Items("audiences", "{audience: URL, scopes: [read]}", "audience", "scopes") {
		names = append(names, item.StringItem)
		p.warnUnexpanded(item.StringItem)
		if item.Map == nil {
			continue
		}
		// An unset template variable or a wrong indentation must not select the entry's scopes.
		if !item.Map.Has("scopes") {
			item.Map.Reject("scopes", "is missing", "list the scopes that the client may request for this audience, as in `scopes: [read]`")
		}
		own[item.Value] = p.list(item.Map, "scopes", checkScope)
	}
	return p.checkList(names, checkAudience)
}

// externalAudience reads the aud claim that an external issuer's tokens must have. The issuer
// chooses its form, so [checkAudience] would be too strict.
func externalAudience(m *strictyaml.Map) string {
	audience := m.String("audience", "")
	if problem, remedy := strictyaml.CheckName(audience); problem != "" {
		m.Reject("audience", strictyaml.Quote(audience)+" "+problem, remedy)
	}
	return audience
}

// checkAudienceScopes applies the rules for an entry in which an audience has its own scopes.
func (p *parser) checkAudienceScopes(m *strictyaml.Map, c *Client) {
	if !c.HasAudienceScopes() {
		return
	}

	sorted := func(list []string) []string { return slices.Sorted(slices.Values(list)) }
	all := sorted(c.Audiences)
	for _, a := range c.Audiences {
		// /v1/verify accepts either spelling, so the wider list would apply to both.
		_, both := slices.BinarySearch(all, a+"/")
		if both && isBareOrigin(a) && !slices.Equal(sorted(c.ScopesAt(a)), sorted(c.ScopesAt(a+"/"))) {
			m.Reject("audiences", "gives "+strictyaml.Quote(a)+" different scopes with and without a trailing slash",
				"remove one of the two, because they name the same API")
		}
		if c.ReceivesDefaultScopes() && !c.hasDefaultScope(a) {
			p.warn(m.At("audiences"), strictyaml.Quote(a)+" has no default scope, so a request that names none gets a token without a scope",
				"give this audience a scope without *, because many APIs treat such a token as unrestricted")
		}
	}

	if len(c.scopes) > 0 && len(c.audienceScopes) == len(c.Audiences) {
		p.warn(m.At("scopes"), "has no effect, because every audience has its own scopes",
			"add these scopes to the audiences that need them, and remove this list")
	}
}
