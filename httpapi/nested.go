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
		end := strings.IndexAny(name, "[.") // both libraries can also write scope.0
		if end < 0 {
			continue
		}

		switch base := name[:end]; base {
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
