package httpapi_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/httpapi"
)

func TestNestedAuthorizationDetails(t *testing.T) {
	t.Parallel()
	s, grants := newDetailsServer(t, allDetails)
	for _, form := range grants {
		for _, name := range []string{"authorization_details[0][type]", "authorization_details[]", "authorization_details.0.type"} {
			nested := slices.Concat(form, []string{name, "path"})
			s.wantError(s.post("agent", "/oauth2/token", nested...), http.StatusBadRequest, "invalid_authorization_details")
			s.wantError(s.post("agent", "/oauth2/token?"+encodeForm(name, "path"), form...), http.StatusBadRequest, "invalid_authorization_details")
			wantDetails(t, s.post("plain", "/oauth2/token", nested...), "", "")
		}
		wantDetails(t, s.post("agent", "/oauth2/token", slices.Concat(form, []string{"authorization_details_types[0]", "path"})...), allDetails, "")
	}
}

func TestArrayParametersAreIgnoredWithWarning(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	for _, c := range []struct {
		client, name string
		wantWarning  bool
	}{
		{"orders", "scope[]", true},
		{"orders", "scope[]", false},
		{"orders", "scope[1]", false},
		{"orders", "audience[0]", true},
		{"orders", "resource[]", true},
		{"orders", "other[]", false},
		{"a~b/c@d", "scope[0]", true},
	} {
		s.log.Reset()
		w := s.post(c.client, "/oauth2/token", "grant_type", "client_credentials", c.name, "billing")
		if w.Code != http.StatusOK || tokenClaims(t, jsonBody(t, w)["access_token"])["aud"] != api {
			t.Errorf("%+v: got status %d, want a token for the default audience: %s", c, w.Code, w.Body)
		}
		if warned := strings.Contains(s.log.String(), `"client_id":"`+c.client+`","parameter":"`+c.name+`"`); warned != c.wantWarning {
			t.Errorf("%+v: got log\n%s", c, s.log)
		}
	}
}

func TestWarningIsRepeatedHourly(t *testing.T) {
	t.Parallel()
	var limiter httpapi.WarningLimiter
	start := time.Now()
	for n, want := range []bool{true, false, true, false, true} {
		if after := time.Duration(n) * 30 * time.Minute; limiter.Allow(start.Add(after)) != want {
			t.Errorf("after %s: got %t, want %t", after, !want, want)
		}
	}
}
