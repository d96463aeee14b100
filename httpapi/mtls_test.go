package httpapi_test

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/audit/schematest"
	"signet/httpapi"
	"signet/internal/clocks"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/pemtest"
)

const mtlsURL = "https://mtls.example.com"

// An mtlsServer is a testServer with two additional clients, "plain" and "bound". Each
// authenticates with a certificate that is issued by ca and has the client's ID as its DNS
// name.
type mtlsServer struct {
	*testServer

	ca *pemtest.Certificate
}

func newMTLSServer(t *testing.T, options ...func(*httpapi.Config)) *mtlsServer {
	t.Helper()
	options = append(options, func(c *httpapi.Config) { c.MutualTLSURL = mtlsURL })
	s := &mtlsServer{testServer: newTestServer(t, options...), ca: pemtest.NewCA(t)}
	caFile := testutil.TempFile(t, "ca.pem", s.ca.PEM())
	const exchangePolicy = "grants: [client_credentials, token_exchange], users: [{issuer: okta}], exchanges: [" + api + "]"
	text := "clients:\n"
	for id, policy := range map[string]string{
		"plain": exchangePolicy + ", introspect: true, sessions: own",
		"bound": exchangePolicy + ", introspect: true, certificate_bound: true",
	} {
		text += fmt.Sprintf("  - {id: %s, certificates: [{ca_cert: %q, dns: %s}, {ca_cert: %q, dns: shared}], audiences: [%s], %s}\n", id, caFile, id, caFile, api, policy)
	}
	testutil.WriteFile(t, s.clientsFile, strings.Replace(string(testutil.ReadFile(t, s.clientsFile)), "clients:\n", text, 1))
	if err := s.config.Clients.Reload(); err != nil {
		t.Fatal(err)
	}
	return s
}

// overMTLS returns a copy of r that appears to have arrived on the mutual TLS listener with
// the client certificate c. If c is nil, the request has no certificate.
func overMTLS(c *pemtest.Certificate, r *http.Request) *http.Request {
	r = r.WithContext(httpapi.MutualTLSContext(r.Context(), nil))
	r.TLS = &tls.ConnectionState{}
	if c != nil {
		r.TLS.PeerCertificates = c.Chain
	}
	return r
}

func setHeader(r *http.Request, name string, values ...string) *http.Request {
	r.Header[name] = values
	return r
}

func tokenFormRequest(form string) *http.Request {
	return request(http.MethodPost, "/oauth2/token", form)
}

func exchangeFormFor(id, token string) string {
	return url.Values{
		"grant_type": {"urn:ietf:params:oauth:grant-type:token-exchange"}, "client_id": {id},
		"subject_token": {token}, "subject_token_type": {"urn:ietf:params:oauth:token-type:jwt"},
	}.Encode()
}

func (s *mtlsServer) accessToken(r *http.Request) string {
	s.t.Helper()
	w := s.send(r)
	token, ok := jsonBody(s.t, w)["access_token"].(string)
	if !ok {
		s.t.Fatalf("got status %d, want a token: %s", w.Code, w.Body)
	}
	return token
}

func (s *mtlsServer) introspectAs(id, token string) map[string]any {
	s.t.Helper()
	return jsonBody(s.t, s.send(overMTLS(s.ca.Issue(s.t, id), request(http.MethodPost, "/oauth2/introspect", "client_id="+id+"&token="+token))))
}

func certificateThumbprint(c *pemtest.Certificate) string {
	sum := sha256.Sum256(c.Chain[0].Raw)
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

func clientCertHeader(c *pemtest.Certificate) string {
	return ":" + base64.StdEncoding.EncodeToString(c.Chain[0].Raw) + ":"
}

func TestCertificateAuthentication(t *testing.T) {
	t.Parallel()
	s := newMTLSServer(t)
	plain, expired := s.ca.Issue(t, "plain"), s.ca.Issue(t, "plain", pemtest.ExpiresIn(-time.Minute))
	const grant, plainForm = "grant_type=client_credentials", "grant_type=client_credentials&client_id=plain"
	sessions := func() *http.Request { return request(http.MethodGet, "/v1/sessions?subject=x", "") }
	aged := func(d time.Duration, r *http.Request) *http.Request {
		httpapi.AgeMutualTLSConn(r.Context(), d)
		return r
	}
	publicRequest := tokenFormRequest(plainForm)
	publicRequest.TLS = &tls.ConnectionState{PeerCertificates: plain.Chain}

	for name, c := range map[string]struct {
		request    *http.Request
		status     int
		connClosed bool
	}{
		"client_id":                            {overMTLS(plain, tokenFormRequest(plainForm)), 200, false},
		"Basic without a secret":               {overMTLS(plain, setHeader(tokenFormRequest(grant), "Authorization", basicAuth("plain", ""))), 200, false},
		"/v1 endpoint":                         {overMTLS(plain, sessions()), 200, false},
		"secret takes precedence":              {overMTLS(plain, s.as("orders", tokenFormRequest(grant))), 200, false},
		"certificate about to expire":          {overMTLS(s.ca.Issue(t, "plain", pemtest.ExpiresIn(httpapi.ReconnectMargin)), tokenFormRequest(plainForm)), 200, true},
		"connection 10 seconds old":            {aged(10*time.Second, overMTLS(plain, tokenFormRequest(plainForm))), 200, false},
		"connection a minute old":              {aged(time.Minute, overMTLS(plain, tokenFormRequest(plainForm))), 200, true},
		"rejected scope":                       {overMTLS(plain, tokenFormRequest(plainForm+"&scope=root")), 400, false},
		"conflicting client IDs":               {overMTLS(plain, setHeader(tokenFormRequest(grant+"&client_id=bound"), "Authorization", basicAuth("plain", ""))), 400, false},
		"no client_id":                         {overMTLS(plain, tokenFormRequest(grant)), 401, true},
		"another client's ID":                  {overMTLS(plain, tokenFormRequest(grant+"&client_id=orders")), 401, true},
		"wrong secret":                         {overMTLS(plain, tokenFormRequest(plainForm+"&client_secret=x")), 401, true},
		"unsupported Authorization scheme":     {overMTLS(plain, setHeader(tokenFormRequest(plainForm), "Authorization", "Negotiate x")), 401, true},
		"expired certificate":                  {overMTLS(expired, tokenFormRequest(plainForm)), 401, true},
		"another CA":                           {overMTLS(pemtest.NewCA(t).Issue(t, "plain"), tokenFormRequest(plainForm)), 401, true},
		"/v1, certificate matches two clients": {overMTLS(s.ca.Issue(t, "shared"), sessions()), 401, true},
		"Client-Cert on the mTLS listener":     {overMTLS(nil, setHeader(tokenFormRequest(plainForm), "Client-Cert", clientCertHeader(plain))), 401, false},
		"Client-Cert on the public listener":   {setHeader(tokenFormRequest(plainForm), "Client-Cert", clientCertHeader(plain)), 401, false},
		"certificate on the public listener":   {publicRequest, 401, false},
		"bound client without mTLS":            {tokenFormRequest(exchangeFormFor("bound", "workload-token:bound")), 400, false},
	} {
		w := s.send(c.request)
		if connClosed := w.Header().Get("Connection") == "close"; w.Code != c.status || connClosed != c.connClosed {
			t.Errorf("%s: got status %d (connection closed: %t), want %d (%t): %s", name, w.Code, connClosed, c.status, c.connClosed, w.Body)
		}
	}
}

func TestCertificateRejectionDoesNotRevealClientConfig(t *testing.T) {
	t.Parallel()
	s := newMTLSServer(t)
	untrustedCert := pemtest.NewCA(t).Issue(t, "plain")
	knownClientResp := s.send(overMTLS(untrustedCert, tokenFormRequest("grant_type=client_credentials&client_id=plain")))
	unknownClientResp := s.send(overMTLS(s.ca.Issue(t, "stranger"), tokenFormRequest("grant_type=client_credentials&client_id=nobody")))
	if knownClientResp.Body.String() != unknownClientResp.Body.String() {
		t.Errorf("responses differ:\n%s%s", knownClientResp.Body, unknownClientResp.Body)
	}
	for _, want := range []string{"unknown authority", "stranger"} {
		if !strings.Contains(s.log.String(), want) {
			t.Errorf("the log does not contain %q:\n%s", want, s.log)
		}
	}
}

func TestCertificateWithClockSkew(t *testing.T) {
	t.Parallel()
	s := newMTLSServer(t, func(c *httpapi.Config) {
		c.ClockCheck = clocks.Check{
			DiffersFromVault: func() bool { return true },
			RedisTime:        func(context.Context) (time.Time, error) { return time.Now().Add(2 * time.Hour), nil },
		}
	})
	s.wantError(s.send(overMTLS(s.ca.Issue(t, "plain"), tokenFormRequest("grant_type=client_credentials&client_id=plain"))), 503, "temporarily_unavailable")
}

// If the certificate matches the client, a JWT in the grant is treated as a user's token.
// The JWT is treated as a workload token only if the certificate is unrelated to the
// client.
func TestCertificateTakesPrecedenceOverWorkloadGrant(t *testing.T) {
	t.Parallel()
	s := newMTLSServer(t)
	plain := s.ca.Issue(t, "plain")
	token := s.accessToken(overMTLS(plain, tokenFormRequest(exchangeFormFor("plain", "user alice"))))
	if got := s.introspectAs("plain", token)["sub"]; got != "okta:alice" {
		t.Errorf("got sub %v, want okta:alice", got)
	}
	workload := exchangeFormFor("plain", "workload-token:plain")
	s.wantError(s.send(overMTLS(plain, tokenFormRequest(workload))), 400, "invalid_request")
	s.wantError(s.send(overMTLS(s.ca.Issue(t, "plain", pemtest.ExpiresIn(-time.Minute)), tokenFormRequest(workload))), 401, "invalid_client")
	s.accessToken(overMTLS(s.ca.Issue(t, "mesh"), tokenFormRequest(workload)))
}

func TestCertificateInRecords(t *testing.T) {
	t.Parallel()
	recorder := &schematest.Recorder{}
	var credential string
	s := newMTLSServer(t, func(c *httpapi.Config) {
		c.Emit = recorder.Emit
		c.OnAuthenticated = func(_, name, _ string) { credential = name }
		c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")} // covers httptest's default remote address
	})
	plain := s.ca.Issue(t, "plain")
	s.accessToken(overMTLS(plain, setHeader(tokenFormRequest("grant_type=client_credentials&client_id=plain"), "X-Forwarded-For", "203.0.113.9")))
	requests := s.vault.Requests()

	r := requests[len(requests)-1].Record
	expect.Equal(t, "record.Auth", r.Auth, "tls_client_auth")
	expect.Equal(t, "record.AuthSubject", r.AuthSubject, "plain")
	expect.Equal(t, "record.Digest", r.Digest, certificateThumbprint(plain))
	expect.Equal(t, "record.Remote", r.Remote, "192.0.2.1") // the TCP peer
	if credential != "certificate plain" {
		t.Errorf("got credential %q, want the name of the certificate rule", credential)
	}

	s.send(overMTLS(plain, tokenFormRequest("grant_type=client_credentials&client_id=bound")))
	failures := recorder.Take(t)
	if len(failures) != 1 {
		t.Fatalf("got records %+v, want one", failures)
	}
	expect.Equal(t, "failure's Event", failures[0].Event, audit.EventAuthenticationFailed)
	expect.Equal(t, "failure's ClientID", failures[0].ClientID, "bound")
}

func TestCertificateBoundTokens(t *testing.T) {
	t.Parallel()
	s := newMTLSServer(t)
	first, second := s.ca.Issue(t, "bound", pemtest.ExpiresIn(2*time.Minute)), s.ca.Issue(t, "bound")
	wantBound := func(token string, c *pemtest.Certificate) {
		t.Helper()
		got := s.introspectAs("bound", token)
		expect.Equal[any](t, "cnf", got["cnf"], map[string]any{"x5t#S256": certificateThumbprint(c)})
		expect.Equal(t, "token_type", got["token_type"], "Bearer")
		if want := float64(first.Chain[0].NotAfter.Unix()); got["exp"] != want {
			t.Errorf("got exp %v, want the first certificate's expiry, %v", got["exp"], want)
		}
	}
	wantBound(s.accessToken(overMTLS(first, tokenFormRequest("grant_type=client_credentials&client_id=bound"))), first)
	userToken := s.accessToken(overMTLS(first, tokenFormRequest(exchangeFormFor("bound", "user alice"))))
	wantBound(userToken, first)
	wantBound(s.accessToken(overMTLS(second, tokenFormRequest(exchangeFormFor("bound", userToken)))), second)

	plain := s.ca.Issue(t, "plain")
	w := s.send(overMTLS(plain, tokenFormRequest(exchangeFormFor("plain", userToken))))
	if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), "the subject token is bound") {
		t.Errorf("exchanging a bound token for a bearer token: got status %d, want 400: %s", w.Code, w.Body)
	}
	dpopIntrospection := jsonBody(t, s.send(s.as("bank", request(http.MethodPost, "/oauth2/introspect", "token="+userToken))))
	if s.introspectAs("plain", userToken)["active"] != false || dpopIntrospection["active"] != false {
		t.Error("introspection reported a bound token as active to a client without certificate_bound")
	}
	if got := s.introspectAs("plain", s.accessToken(overMTLS(plain, tokenFormRequest("grant_type=client_credentials&client_id=plain")))); got["active"] != true || got["cnf"] != nil {
		t.Errorf("without certificate_bound: got %v, want an active unbound token", got)
	}
}

func TestVerifyCertificateBoundToken(t *testing.T) {
	t.Parallel()
	s := newMTLSServer(t)
	cert, otherCert := s.ca.Issue(t, "bound"), s.ca.Issue(t, "bound")
	bound := s.accessToken(overMTLS(cert, tokenFormRequest("grant_type=client_credentials&client_id=bound")))
	bearer, _ := s.login()
	const optIn = "&certificate=header"
	escaped := url.PathEscape(cert.PEM())
	for name, c := range map[string]struct {
		token, query string
		headers      []string
		status       int
	}{
		"RFC 9440":                  {bound, optIn, []string{clientCertHeader(cert)}, 204},
		"no padding":                {bound, optIn, []string{strings.ReplaceAll(clientCertHeader(cert), "=", "")}, 204},
		"nginx":                     {bound, optIn, []string{strings.ReplaceAll(escaped, "+", "%2B")}, 204},
		"unescaped plus":            {bound, optIn, []string{escaped}, 204},
		"binding required":          {bound, optIn + "&bound=true", []string{clientCertHeader(cert)}, 204},
		"missing scope":             {bound, optIn + "&scope=admin", []string{clientCertHeader(cert)}, 403},
		"no opt-in":                 {bound, "", []string{clientCertHeader(cert)}, 401},
		"opt-in injected by caller": {bound, "&path=/?x" + optIn, []string{clientCertHeader(cert)}, 401},
		"another certificate":       {bound, optIn, []string{clientCertHeader(otherCert)}, 401},
		"no header":                 {bound, optIn, nil, 401},
		"empty certificate":         {bound, optIn, []string{"::"}, 401},
		"no closing colon":          {bound, optIn, []string{strings.TrimSuffix(clientCertHeader(cert), ":")}, 401},
		"two headers":               {bound, optIn, []string{clientCertHeader(cert), clientCertHeader(otherCert)}, 401},
		"joined headers":            {bound, optIn, []string{clientCertHeader(cert) + ", " + clientCertHeader(otherCert)}, 401},
		"joined headers, PEM first": {bound, optIn, []string{escaped + ", " + clientCertHeader(otherCert)}, 401},
		"PEM chain":                 {bound, optIn, []string{url.PathEscape(cert.PEM() + otherCert.PEM())}, 401},

		"bearer token":                   {bearer, optIn, []string{"garbage"}, 204},
		"bearer token, binding required": {bearer, optIn + "&bound=true", []string{clientCertHeader(cert)}, 401},
		"invalid certificate parameter":  {bearer, "&certificate=true", nil, 400},
		"bound=true after path":          {bearer, "&path=&bound=true/orders", nil, 400},
		"bound=true injected by caller":  {bearer, "&path=/orders?x&bound=true", nil, 200},
		"invalid value bound=1":          {bearer, "&bound=1", nil, 400},
	} {
		w := httptest.NewRecorder()
		s.public.ServeHTTP(w, setHeader(verifyRequest(http.MethodGet, "?audience="+api+c.query, c.token), "Client-Cert", c.headers...))
		if w.Code != c.status {
			t.Errorf("%s: got status %d, want %d: %s", name, w.Code, c.status, w.Body)
		}
		if vary := w.Header().Get("Vary"); (vary == "*") != (c.token == bound) {
			t.Errorf("%s: got Vary %q, want * only for a bound token", name, vary)
		}
		if challenge := w.Header().Get("WWW-Authenticate"); c.status == 401 && !strings.HasPrefix(challenge, `Bearer realm="signet", error="invalid_token"`) {
			t.Errorf("%s: got challenge %q, want invalid_token", name, challenge)
		}
	}
}

func TestMutualTLSMetadata(t *testing.T) {
	t.Parallel()
	const path = "/.well-known/oauth-authorization-server"
	got := jsonBody(t, newMTLSServer(t).send(request(http.MethodGet, path, "")))
	want := map[string]any{
		"token_endpoint": mtlsURL + "/oauth2/token", "revocation_endpoint": mtlsURL + "/oauth2/revoke", "introspection_endpoint": mtlsURL + "/oauth2/introspect",
	}
	methods := fmt.Sprint(got["token_endpoint_auth_methods_supported"])
	expect.Equal[any](t, "mtls_endpoint_aliases", got["mtls_endpoint_aliases"], want)
	expect.Equal(t, "tls_client_certificate_bound_access_tokens", got["tls_client_certificate_bound_access_tokens"], true)
	if !strings.Contains(methods, "tls_client_auth") {
		t.Errorf("got authentication methods %s, want tls_client_auth among them", methods)
	}
	if body := newTestServer(t).send(request(http.MethodGet, path, "")).Body.String(); strings.Contains(body, "tls") {
		t.Errorf("metadata advertises mutual TLS even though no listener is configured: %s", body)
	}
}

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
