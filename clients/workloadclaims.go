package clients

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"signet/internal/strictjson"
	"signet/internal/strictyaml"
)

const workloadClaimsKey = "workload_claims"

// maxWorkloadClaimsSize limits the names and values that are copied from one token. It is below
// [MaxClaimsSize] because a replica caches them for thousands of tokens.
const maxWorkloadClaimsSize = 2 << 10

// A CopiedClaim is an item of `workload_claims`.
type CopiedClaim struct {
	Path []string // in the workload's token
	Name string   // in Signet's token
}

func (w CopiedClaim) source() claim { return claim{name: strings.Join(w.Path, pathSeparator)} }

// CopyClaims returns the claims that the client's own tokens get from a workload's verified
// token. It returns all of them or an error, because an API could take a token that names no
// repository for one that covers every repository.
func (c *Client) CopyClaims(token []strictjson.Member) (copied map[string]json.RawMessage, err error) {
	if len(c.WorkloadClaims) == 0 {
		return copied, nil
	}

	members := map[string]strictjson.Member{}
	for m := range allMembers(token) {
		members[m.Name] = m
	}

	copied = map[string]json.RawMessage{}
	for _, w := range c.WorkloadClaims {
		source := w.source()
		m, found := members[source.name]
		var text string
		switch {
		case !found:
			return nil, fmt.Errorf("claim %q is missing", source.path())
		case source.isEmail() && EmailStatusOf(token) == EmailUnverified:
			return nil, fmt.Errorf("claim %q is not verified", source.path())
		case !m.Decode(&text):
			return nil, fmt.Errorf("claim %q is not a string", source.path())
		case text == "":
			return nil, fmt.Errorf("claim %q is empty", source.path())
		}
		copied[w.Name] = bytes.Clone(m.Value) // the cache must not retain the token
	}

	size := claimsSize(copied)
	if size > maxWorkloadClaimsSize {
		return nil, fmt.Errorf("got %d bytes, want at most %d", size, maxWorkloadClaimsSize)
	}
	if total := size + claimsSize(c.OwnClaims); total > MaxClaimsSize {
		return nil, fmt.Errorf("got %d bytes together with own_claims, want at most %d", total, MaxClaimsSize)
	}
	return copied, nil
}

func (p *parser) workloadClaims(m *strictyaml.Map) (all []CopiedClaim) {
	m.RejectNull(workloadClaimsKey)
	m.Map(workloadClaimsKey).NestedStrings(func(path []string, name string) {
		if problem, _ := checkClaim(name); problem != "" {
			m.Reject(workloadClaimsKey, strictyaml.Quote(name)+" "+problem,
				"follow each of the workload's claims with a custom name, as in `{sub: workload, repository: repository}`")
		}
		all = append(all, CopiedClaim{Path: path, Name: name})
	})
	return all
}

// checkWorkloadClaims ensures that each of the client's own tokens has the copied claims, and
// that in all of its tokens, their values come from one issuer.
func (p *parser) checkWorkloadClaims(m *strictyaml.Map, c *Client) {
	switch {
	case len(c.WorkloadClaims) == 0:
		return
	case len(c.assertions) == 0 || !c.Allows(GrantClientCredentials):
		m.Reject(workloadClaimsKey, "applies only to the tokens that a workload obtains for itself",
			"add client_credentials to `grants`, and set `assertions`")
	case c.secrets.live > 0 || c.Keys != (KeySource{}) || len(c.Certificates) > 0:
		m.Reject(workloadClaimsKey, "would be missing from the tokens of a caller with a secret, key or certificate",
			"create a separate client for that caller")
	case slices.ContainsFunc(c.assertions, func(r tokenRule) bool { return r.name != c.assertions[0].name }):
		m.Reject(workloadClaimsKey, "would be copied from several issuers' tokens, so an API could not tell which issuer supplied a value",
			"create a separate client for each issuer")
	}

	taken := map[string]bool{}
	for _, name := range c.otherClaimNames() {
		taken[foldClaimName(name)] = true
	}
	for _, w := range c.WorkloadClaims {
		if taken[foldClaimName(w.Name)] {
			m.Reject(workloadClaimsKey, strictyaml.Quote(w.Name)+" has a second source in claims, own_claims or workload_claims",
				"choose another name")
		}
		taken[foldClaimName(w.Name)] = true
	}
}

// otherClaimNames returns the names in the client's `claims` and `own_claims`.
func (c *Client) otherClaimNames() []string {
	return slices.AppendSeq(slices.Clone(c.claims), maps.Keys(c.OwnClaims))
}

// foldClaimName returns the same string for names that differ only in case, which some JSON
// decoders ignore. Lowercasing alone would miss letters such as the long s.
func foldClaimName(name string) string { return strings.ToLower(strings.ToUpper(name)) }
