package issuer

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"

	"signet/clients"
	"signet/internal/jws"
	"signet/internal/strictjson"
)

const detailsClaim = "authorization_details"

// hasDetails reports whether the claims restrict a token with authorization_details. An empty array
// does, because it grants nothing.
func hasDetails(claims map[string]json.RawMessage) bool {
	return claims[detailsClaim] != nil && string(claims[detailsClaim]) != "null"
}

// inheritedClaims returns those of a subject token's claims that the client's policy allows. It
// fails rather than drop authorization_details, without which an API might allow everything.
func inheritedClaims(client *clients.Client, all map[string]json.RawMessage) (map[string]json.RawMessage, *Error) {
	allowed := maps.Clone(all)
	maps.DeleteFunc(allowed, func(name string, _ json.RawMessage) bool { return !client.AllowsClaim(name) })
	if hasDetails(all) && !hasDetails(allowed) {
		return nil, Reject(InvalidRequest, "the authorization_details claim would be dropped from the issued token; a Signet operator can add it to the client's claims setting")
	}
	return allowed, nil
}

// narrowDetails reduces the token's authorization_details claim to the elements listed in
// the request parameter of the same name (RFC 9396 section 6), if there is one. Denials are
// always kept; see [isDenial].
//
// Elements are compared as whole JSON values, because only the API that defines an element
// type can determine whether one element implies another (section 6.1).
func (d *draft) narrowDetails(requested string) error {
	if requested == "" {
		return nil
	}
	if !hasDetails(d.claims.Custom) {
		return Reject(InvalidDetails, "this token would have no authorization_details claim, so the parameter of that name cannot restrict it; the claim comes from the client's own_claims setting or from the subject token")
	}

	wanted := parseDetails([]byte(requested))
	if len(wanted) == 0 {
		return Reject(InvalidDetails, "authorization_details must be a single non-empty JSON array; omit it to receive everything that was granted")
	}

	granted := map[string]json.RawMessage{}
	for _, element := range parseDetails(d.claims.Custom[detailsClaim]) {
		granted[canonicalJSON(element)] = element
		if isDenial(element) {
			wanted = append(wanted, element)
		}
	}

	var kept [][]byte
	seen := map[string]bool{}
	for n, element := range wanted {
		key := canonicalJSON(element)
		if granted[key] == nil {
			return Reject(InvalidDetails, "authorization_details[%d] was not granted; each element must equal a granted element exactly", n)
		}
		if !seen[key] {
			seen[key] = true
			kept = append(kept, granted[key])
		}
	}

	d.details = append(append([]byte{'['}, bytes.Join(kept, []byte{','})...), ']')
	// Copy the map before modifying it, because it may be the client's own_claims, which
	// all requests share.
	d.claims.Custom = maps.Clone(d.claims.Custom)
	d.claims.Custom[detailsClaim] = d.details
	return nil
}

// isDenial reports whether element makes Vault deny a path that another element may allow.
// Omitting it would widen the token's access.
//
// An element with only parameter limits, such as denied_parameters, is no denial. Vault
// documents that it evaluates each element independently, and keeping such an element would
// add its capabilities to a token that did not request them.
func isDenial(element json.RawMessage) bool {
	var access struct {
		Type         string `json:"type"`
		Capabilities []any  `json:"capabilities"`
	}
	_ = json.Unmarshal(element, &access) // elements of other types may have any form
	return access.Type == "vault:path_access" && slices.Contains(access.Capabilities, "deny")
}

// parseDetails returns the elements of the JSON array in text. It returns nil if text is
// not an array or fails [strictjson.Check].
func parseDetails(text []byte) (elements []json.RawMessage) {
	if strictjson.Check(text, jws.MaxDepth) != nil || json.Unmarshal(text, &elements) != nil {
		return nil
	}
	return elements
}

// canonicalJSON re-encodes valid JSON, normalizing whitespace, member order and escapes.
// Numbers are kept verbatim, because distinct IDs can round to the same float64.
func canonicalJSON(text json.RawMessage) string {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	var value any
	_ = decoder.Decode(&value)          // validated by parseDetails
	canonical, _ := json.Marshal(value) // value was decoded from JSON
	return string(canonical)
}
