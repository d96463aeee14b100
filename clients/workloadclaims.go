package clients

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"signet/internal/finding"
	"signet/internal/strictjson"
	"signet/internal/strictyaml"
)

// maxWorkloadClaimsSize limits the names and values that are copied from one token. It is below
// [MaxClaimsSize] because a replica caches them for thousands of tokens.
const maxWorkloadClaimsSize = 2 << 10

// A CopiedClaim is an item of `workload_claims`.
type CopiedClaim struct {
	Path []string // in the workload's token
	Name string   // in Signet's token
}

// CopyClaims returns the claims that the client's own tokens get from a workload's verified
// token. It returns all of them or an error, because an API could take a token that names no
// repository for one that covers every repository.
func (c *Client) CopyClaims(token []strictjson.Member) (copied map[string]json.RawMessage, err error) {
	if len(c.WorkloadClaims) == 0 {
		return copied, nil
	}
	values := map[string]json.RawMessage{}
	for m := range allMembers(token) {
		if text := ""; m.Decode(&text) && text != "" {
			values[m.Name] = m.Value
		}
	}
	copied = map[string]json.RawMessage{}
	for _, w := range c.WorkloadClaims {
		source := claim{name: strings.Join(w.Path, pathSeparator)}
		if values[source.name] == nil {
			return nil, fmt.Errorf("the claim %s is missing, empty or not a string", source.path())
		}
		copied[w.Name] = bytes.Clone(values[source.name]) // the cache must not retain the token
	}
	if limit := min(maxWorkloadClaimsSize, MaxClaimsSize-claimsSize(c.OwnClaims)); claimsSize(copied) > limit {
		return nil, fmt.Errorf("the claims exceed %d bytes", limit)
	}
	return copied, nil
}

func (p *parser) workloadClaims(m *strictyaml.Map) (all []CopiedClaim) {
	m.RejectNull("workload_claims")
	m.Map("workload_claims").NestedStrings(func(path []string, name string) {
		if problem, _ := checkClaim(name); problem != "" {
			m.Reject("workload_claims", strictyaml.Quote(name)+" "+problem, "follow each of the workload's claims with a custom name, as in `{sub: workload, repository: repository}`")
		}
		all = append(all, CopiedClaim{Path: path, Name: name})
	})
	return all
}

// checkWorkloadClaims ensures that each of the client's own tokens has the copied claims, and
// that in all of its tokens, their values come from one issuer. It ignores the case of names, as
// some JSON decoders do.
func (p *parser) checkWorkloadClaims(m *strictyaml.Map, c *Client) {
	const key = "workload_claims"
	switch {
	case len(c.WorkloadClaims) == 0:
		return
	case len(c.assertions) == 0 || !c.Allows(GrantClientCredentials):
		m.Reject(key, "applies only to the tokens that a workload obtains for itself", "set `assertions` and `grants: [client_credentials]`")
	case c.secrets.live > 0 || c.Keys != (KeySource{}) || len(c.Certificates) > 0:
		m.Reject(key, "would be missing from the tokens of a caller with a secret, key or certificate", "create a separate client for that caller")
	case slices.ContainsFunc(c.assertions, func(r tokenRule) bool { return r.name != c.assertions[0].name }):
		m.Reject(key, "would be copied from several issuers' tokens, so an API could not tell which issuer supplied a value such as a namespace", "create a separate client for each issuer")
	}
	taken := slices.AppendSeq(slices.Clone(c.claims), maps.Keys(c.OwnClaims))
	for _, w := range c.WorkloadClaims {
		if slices.ContainsFunc(taken, func(name string) bool { return strings.EqualFold(name, w.Name) }) {
			m.Reject(key, strictyaml.Quote(w.Name)+" has a second source in claims, own_claims or workload_claims", "choose another name")
		}
		taken = append(taken, w.Name)
	}
}

// copiedClaimWarnings warns if an API that receives a copied claim can also receive it from
// another source. This is not an error, because one team's entry must not invalidate another's.
func (r *Registry) copiedClaimWarnings(clients map[string]*Client) map[*file][]finding.Finding {
	type setter struct {
		*Client

		source string // empty unless the claim is copied from a workload
	}
	setters := map[string][]setter{}
	for _, id := range slices.Sorted(maps.Keys(clients)) {
		c := clients[id]
		add := func(name, source string) {
			setters[strings.ToLower(name)] = append(setters[strings.ToLower(name)], setter{c, source})
		}
		for _, name := range slices.AppendSeq(slices.Clone(c.claims), maps.Keys(c.OwnClaims)) {
			add(name, "")
		}
		for _, w := range c.WorkloadClaims {
			add(w.Name, c.sourceOf(w))
		}
	}
	warnings := map[*file][]finding.Finding{}
	for _, f := range r.files {
		for _, id := range slices.Sorted(maps.Keys(f.validClients)) {
			sharesAPI := func(other setter) bool {
				return slices.ContainsFunc(other.Audiences, func(a string) bool { return HasAudience(clients[id].Audiences, a) })
			}
			for _, w := range clients[id].WorkloadClaims {
				others, source := setters[strings.ToLower(w.Name)], clients[id].sourceOf(w)
				if i := slices.IndexFunc(others, func(s setter) bool { return s.source != source && sharesAPI(s) }); i >= 0 {
					entry := cmp.Or(f.contents.clients[id], f.validClients[id])
					at := strictyaml.Position{Line: entry.line, Field: entry.field + ".workload_claims"}
					warnings[f] = append(warnings[f], at.Finding(finding.Warn,
						fmt.Sprintf("client %s may also set %s for the same API", others[i].ID, strictyaml.Quote(w.Name)),
						"choose another name, or have the API check client_id"))
				}
			}
		}
	}
	return warnings
}

// sourceOf identifies the issuer and the claim from which a valid client copies w.
func (c *Client) sourceOf(w CopiedClaim) string {
	return c.assertions[0].name + pathSeparator + strings.Join(w.Path, pathSeparator)
}
