package httpapi

import (
	"net/url"
	"strings"

	"signet/issuer"
)

// checkNestedParams rejects names such as scope[], audience[0] and authorization_details[0][type],
// under which axios and qs send the elements of an array. RFC 6749 section 3.2 would have them
// ignored, but the token would then have the defaults, which may be more than the caller wanted.
func checkNestedParams(params url.Values) error {
	for name := range params {
		base := baseName(name)
		if base == name {
			continue
		}

		switch base {
		case "scope":
			return issuer.Reject(issuer.InvalidScope, "scope must be one space-separated string, not parameters such as scope[] or scope[0]")
		case "audience", "resource":
			return issuer.Reject(issuer.InvalidTarget, "repeat the parameter %[1]s for each value, instead of sending parameters such as %[1]s[] or %[1]s[0]", base)
		case "authorization_details":
			return issuer.Reject(issuer.InvalidDetails, "authorization_details must be one parameter that holds a JSON array, not parameters such as authorization_details[0][type]; in JavaScript, encode the array with JSON.stringify")
		}
	}
	return nil
}

// checkPluralParams rejects the names scopes, audiences and resources, also as arrays, if ignoring
// them would give the token the defaults. Callers copy these names from clients.yaml, or from
// their library's settings.
func checkPluralParams(form url.Values) error {
	for name := range form {
		if form.Get(name) == "" {
			continue
		}

		switch base := baseName(name); base {
		case "scopes":
			if form.Get("scope") == "" {
				return issuer.Reject(issuer.InvalidScope, "the parameter is named scope, not scopes; send one space-separated string")
			}
		case "audiences", "resources":
			if form.Get("audience") == "" && form.Get("resource") == "" {
				return issuer.Reject(issuer.InvalidTarget, "the parameter is named %s, not %s; repeat it for each value", strings.TrimSuffix(base, "s"), base)
			}
		}
	}
	return nil
}

// baseName returns a parameter's name without the index of an array's element.
func baseName(name string) string {
	if end := strings.IndexAny(name, "[."); end >= 0 { // axios and qs can also write scope.0
		return name[:end]
	}
	return name
}
