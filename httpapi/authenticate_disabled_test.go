package httpapi_test

import (
	"net/http"
	"testing"

	"signet/testutil/expect"
)

func TestDisabledClientCannotAuthenticate(t *testing.T) {
	t.Parallel()
	s := newFederationServer(t)
	const settings = `grants: [client_credentials], assertions: [{issuer: okta, subject: "` + ordersSPIFFEID + `"}]`
	s.setClients(map[string]string{"orders": settings})
	svid := s.okta.workloadToken(nil)
	expect.Equal(t, "status", s.postAssertion("jwt-bearer", svid, "").Code, http.StatusOK) // fills the cache

	s.setClients(map[string]string{"orders": settings + ", enabled: false"})
	s.wantErrorText(s.postAssertion("jwt-bearer", svid, ""), http.StatusUnauthorized, "invalid_client", "disabled")
	s.wantErrorText(s.post("orders", "/oauth2/token", "grant_type", "client_credentials"), http.StatusUnauthorized, "invalid_client", "disabled")
}
