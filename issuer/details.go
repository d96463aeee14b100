package issuer

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"

	"signet/internal/jws"
	"signet/internal/strictjson"
)

const detailsClaim = "authorization_details"

// narrowDetails reduces the token's authorization_details claim to the elements listed in
// the request parameter of the same name (RFC 9396 section 6). If the token has no such
// claim, the parameter is ignored. Denials are always kept; see [isDenial].
//
// Elements are compared as whole JSON values, because only the API that defines an element
// type can determine whether one element implies another (section 6.1).
func (d *draft) narrowDetails(r *TokenRequest) error {
	claim, ok := d.claims.Custom[detailsClaim]
	if ok && r.NestedDetails {
		return Reject(InvalidDetails, "authorization_details must be one parameter that holds a JSON array, not parameters such as authorization_details[0][type]; in JavaScript, encode the array with JSON.stringify")
	}
	if !ok || len(r.Details) == 0 {
		return nil
	}

	wanted := parseDetails([]byte(r.Details[0]))
	if len(r.Details) > 1 || len(wanted) == 0 {
		return Reject(InvalidDetails, "authorization_details must be a single non-empty JSON array; omit it to receive everything that was granted")
	}

	granted := map[string]json.RawMessage{}
	for _, element := range parseDetails(claim) {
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
