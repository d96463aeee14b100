package httpapi_test

import (
	"net/http"
	"testing"
)

func TestErrorOffersScopeAsItMustBeSent(t *testing.T) {
	t.Parallel()
	const scope = "rabbitmq.read:*/*"
	for client, want := range map[string]string{
		"worker": "choose from: " + scope + `"`,
		"mixed":  "choose from: " + scope + ", orders:* (* is a wildcard only in orders:*, so",
	} {
		t.Run(client, func(t *testing.T) {
			t.Parallel()
			s := newFederationServer(t)
			s.wantErrorText(s.post(client, "/oauth2/token", "grant_type", "client_credentials", "scope", "other"), 400, "invalid_scope", want)
			if w := s.post(client, "/oauth2/token", "grant_type", "client_credentials", "scope", scope); w.Code != http.StatusOK {
				t.Errorf("requesting the offered scope: got %d %s", w.Code, w.Body)
			}
		})
	}
}
