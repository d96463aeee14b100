package httpapi_test

import (
	"net/http"
	"slices"
	"testing"
)

func TestRestrictionSentAsArrayIsRejected(t *testing.T) {
	t.Parallel()
	s, grants := newDetailsServer(t, allDetails)
	for _, form := range grants {
		for name, code := range map[string]string{
			"scope[]":                        "invalid_scope",
			"scope.0":                        "invalid_scope",
			"audience[0]":                    "invalid_target",
			"resource[]":                     "invalid_target",
			"authorization_details[0][type]": "invalid_authorization_details",
			"authorization_details.0.type":   "invalid_authorization_details",
		} {
			s.wantError(s.post("agent", "/oauth2/token", slices.Concat(form, []string{name, "path"})...), http.StatusBadRequest, code)
			s.wantError(s.post("agent", "/oauth2/token?"+encodeForm(name, "path"), form...), http.StatusBadRequest, code)
		}
		unrelated := []string{"authorization_details_types[0]", "path", "trace[]", "1", "[scope]", "1"}
		wantDetails(t, s.post("agent", "/oauth2/token", slices.Concat(form, unrelated)...), allDetails, "")
	}
}
