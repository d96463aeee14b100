package httpapi_test

import (
	"net/http"
	"slices"
	"testing"

	"signet/testutil/expect"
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

func TestRestrictionInThePluralIsRejected(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	for name, c := range map[string]struct {
		params []string
		code   string // empty if the request succeeds
	}{
		"scopes":              {[]string{"scopes", "orders:read"}, "invalid_scope"},
		"scopes as an array":  {[]string{"scopes[0]", "orders:read"}, "invalid_scope"},
		"an empty scope":      {[]string{"scopes", "orders:read", "scope", ""}, "invalid_scope"},
		"audiences":           {[]string{"audiences", "https://api.example.com"}, "invalid_target"},
		"resources":           {[]string{"resources", "https://api.example.com"}, "invalid_target"},
		"empty scopes":        {[]string{"scopes", ""}, ""},
		"beside scope":        {[]string{"scopes", "orders:read", "scope", "orders:read"}, ""},
		"beside resource":     {[]string{"audiences", "other", "resource", "https://api.example.com"}, ""},
		"another name's part": {[]string{"scopes_supported", "orders:read"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := s.withT(t)
			w := s.post("orders", "/oauth2/token", append(c.params, "grant_type", "client_credentials")...)
			if c.code == "" {
				expect.Equal(t, "status", w.Code, http.StatusOK)
				return
			}
			s.wantError(w, http.StatusBadRequest, c.code)
		})
	}
}
