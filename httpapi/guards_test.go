package httpapi_test

import "testing"

// Without client_id, a certificate does not authenticate a token request, even if it matches
// a client's rule.
func TestWorkloadGrantWithoutClientIDIgnoresCertificate(t *testing.T) {
	t.Parallel()
	s := newMTLSServer(t)
	s.accessToken(overMTLS(s.ca.Issue(t, "plain"), tokenFormRequest(exchangeFormFor("", "workload-token:plain"))))
	requests := s.vault.Requests()
	if r := requests[len(requests)-1].Record; r.ClientID != "plain" || r.Auth == "tls_client_auth" {
		t.Errorf("got client %s and method %s, want plain to authenticate with its JWT", r.ClientID, r.Auth)
	}
}
