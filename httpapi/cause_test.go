package httpapi_test

import (
	"crypto/x509"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/httpapi"
	"signet/signer/signertest"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/pemtest"
)

// wantCause checks the last access log line. The want argument joins those of the fields
// cause, signature, token_client_id and jti that the line must have.
func (s *testServer) wantCause(name, want string) {
	s.t.Helper()
	lines := s.accessLog()
	line := lines[len(lines)-1]
	var fields []string
	for _, field := range []string{"cause", "signature", "token_client_id", "jti"} {
		if value, ok := line[field]; ok {
			fields = append(fields, fmt.Sprint(value))
		}
	}
	if got := strings.Join(fields, " "); got != want || line["level"] != "INFO" {
		s.t.Errorf("%s: got %q, want %q at level INFO: %v", name, got, want, line)
	}
}

// signedBy returns an access token of the client "portal", with the jti "t1".
func signedBy(t *testing.T, vault *signertest.Fake, changes map[string]any) string {
	t.Helper()
	now := time.Now().Unix()
	claims := map[string]any{
		"iss": issuerURL, "sub": "user:alice", "aud": api, "client_id": "portal", "jti": "t1", "iat": now - 60, "nbf": now - 60, "exp": now + 3600,
	}
	maps.Copy(claims, changes)
	payload, err := json.Marshal(claims)
	if err != nil {
		t.Fatal(err)
	}
	return vault.Compact("main", 1, `{"alg":"ES256","typ":"at+jwt","kid":"`+vault.Key("main", 1).KID+`"}`, string(payload))
}

func withWrongSignature(token string) string {
	return token[:strings.LastIndexByte(token, '.')+1] + strings.Repeat("A", 86)
}

func TestAccessTokenCauses(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	with := func(claim string, value any) string { return signedBy(t, s.vault, map[string]any{claim: value}) }
	now := time.Now().Unix()
	valid, revoked, expired := with("jti", "t1"), with("jti", "t2"), with("exp", now-30)
	s.post("portal", "/oauth2/revoke", "token", revoked)
	exchange := func(token, more string) {
		s.send(s.as("gateway", tokenFormRequest(exchangeFormFor("gateway", token)+more)))
	}
	bodies := map[string]bool{}
	for name, c := range map[string]struct{ token, want string }{
		"not a JWT":          {"abc", "malformed not_checked"},
		"no subject":         {with("sub", ""), "malformed not_checked"},
		"other issuer":       {with("iss", "https://other.example.com"), "other_issuer not_checked"},
		"other audience":     {with("aud", "other"), "other_audience not_checked"},
		"expired":            {expired, "expired not_checked"},
		"expired and forged": {withWrongSignature(expired), "expired not_checked"},
		"nbf in the future":  {with("nbf", now+1800), "not_yet_valid not_checked"},
		"iat in the future":  {with("iat", now+1800), "not_yet_valid not_checked"},
		"unknown key":        {signedBy(t, signertest.New(signertest.Ring{Name: "main"}), nil), "unknown_key not_checked"},
		"forged":             {withWrongSignature(valid), "bad_signature invalid"},
		"revoked":            {revoked, "revoked verified portal t2"},
	} {
		bodies[s.send(verifyRequest(http.MethodGet, "?audience="+api, c.token)).Body.String()] = true
		s.wantCause("verify: "+name, c.want)
		bodies[s.post("login", "/oauth2/introspect", "token", c.token).Body.String()] = true
		s.wantCause("introspect: "+name, c.want)
		exchange(c.token, "")
		s.wantCause("exchange: "+name, c.want)
	}
	if len(bodies) != 2 {
		t.Errorf("got responses %v, want one for each endpoint, whatever the cause", bodies)
	}

	bound := with("cnf", map[string]string{"jkt": "key"})
	for _, c := range []struct{ token, query, want string }{
		{valid, api, ""},
		{valid, "other", "other_audience verified portal t1"}, // the first request cached the signature
		{valid, api + "&scope=admin", "missing_scope verified portal t1"},
		{bound, api, "binding verified portal t1"},
	} {
		s.send(verifyRequest(http.MethodGet, "?audience="+c.query, c.token))
		s.wantCause(c.query, c.want)
	}
	s.post("login", "/oauth2/introspect", "token", bound)
	s.wantCause("introspecting a bound token", "binding verified portal t1")
	exchange(bound, "")
	s.wantCause("exchanging a bound token", "binding verified portal t1")
	exchange(with("scope", "admin"), "")
	s.wantCause("no common scope", "missing_scope verified portal t1")
	exchange(with("sub", "orders"), "")
	s.wantCause("the subject is a client", "wrong_subject verified portal t1")
	exchange(signedBy(t, s.vault, map[string]any{"sub": "gone", "client_id": "gone"}), "")
	s.wantCause("the subject is a removed client", "unknown_client verified gone t1")
	exchange(valid, "&actor_token_type=urn:ietf:params:oauth:token-type:jwt&actor_token="+with("jti", "t3"))
	s.wantCause("another actor", "wrong_subject not_checked")
	for _, c := range []struct {
		header []string
		want   string
	}{{nil, "no_credentials"}, {[]string{valid}, "no_credentials"}, {[]string{"DPoP " + bound}, "binding not_checked"}} {
		r := verifyRequest(http.MethodGet, "?audience="+api, valid)
		r.Header["Authorization"] = c.header
		s.send(r)
		s.wantCause("no bearer token", c.want)
	}
}

func TestRefreshTokenCauses(t *testing.T) {
	t.Parallel()
	s := newTestServer(t)
	_, token := s.login()
	s.post("orders", "/oauth2/introspect", "token", token)
	s.wantCause("another client", "foreign_client")
	s.post("login", "/oauth2/revoke", "token", token)
	s.post("login", "/oauth2/introspect", "token", token)
	s.wantCause("introspection", "revoked")
	s.post("login", "/oauth2/token", "grant_type", "refresh_token", "refresh_token", token)
	s.wantCause("refresh", "revoked")
}

func TestRefreshCausesAfterEntryChanges(t *testing.T) {
	t.Parallel()
	s := newFederationServer(t)
	const entry = `grants: [issue, refresh_token], subjects: ["user:*"], scopes: [profile]`

	for want, c := range map[string]struct{ old, new, logged string }{
		"audience_not_allowed": {api, "https://orders.example.com", api},
		"scope_not_allowed":    {"profile", "account", "profile"},
		"subject_not_allowed":  {"user:*", "customer:*", "subjects"},
	} {
		s.setClients(map[string]string{"login": entry})
		_, token := s.login()
		testutil.WriteFile(t, s.clientsPath, strings.ReplaceAll(string(testutil.ReadFile(t, s.clientsPath)), c.old, c.new))
		if err := s.clients.Reload(); err != nil {
			t.Fatal(err)
		}

		unknown := s.refresh("login", "sgr_x").Body.String()
		if got := s.refresh("login", token).Body.String(); got != unknown {
			t.Errorf("%s: got %s, want the response for any invalid refresh token", want, got)
		}
		s.wantCause("refresh", want)

		lines := s.accessLog()
		if logged := fmt.Sprint(lines[len(lines)-1]["error"]); !strings.Contains(logged, c.logged) || strings.Contains(logged, "already used") {
			t.Errorf("%s: logged %q, want only the real cause, with %s", want, logged, c.logged)
		}
	}
}

func TestExternalTokenCauses(t *testing.T) {
	t.Parallel()
	s := newFederationServer(t)
	key, set := newSigningKey(t)
	idp, stranger := &identityProvider{t: t, signer: key}, s.partner
	s.okta.jwks.Store(&set)
	s.setClients(map[string]string{
		"portal": "grants: [token_exchange, refresh_token], users: [{issuer: okta}]",
		"job":    "grants: [client_credentials], assertions: [{issuer: okta, subject: pod}]",
		"keyed":  "grants: [client_credentials], keys: " + set,
	})
	now := time.Now().Unix()
	sign := func(p *identityProvider, iss, sub string, changes map[string]any) string {
		claims := map[string]any{"iss": iss, "sub": sub, "aud": issuerURL, "jti": "t1", "iat": now, "exp": now + 3600}
		maps.Copy(claims, changes)
		return p.sign(claims)
	}
	authenticate := func(token string) { s.postAssertion("jwt-bearer", token, "") }
	exchange := func(token string) { s.exchange("portal", token, false) }

	for name, c := range map[string]struct {
		iss, sub string
		send     func(token string)
	}{
		"workload":        {s.okta.url, "pod", authenticate},
		"private_key_jwt": {"keyed", "keyed", authenticate},
		"user":            {s.okta.url, "alice", exchange},
	} {
		with := func(claim string, value any) string { return sign(idp, c.iss, c.sub, map[string]any{claim: value}) }
		for want, token := range map[string]string{
			"":                          with("jti", "t1"),
			"malformed not_checked":     "abc",
			"other_issuer not_checked":  with("iss", "https://other.example.com"),
			"bad_signature invalid":     withWrongSignature(with("jti", "t1")),
			"expired verified t1":       with("exp", now-60),
			"not_yet_valid verified t1": with("nbf", now+1800),
		} {
			c.send(token)
			s.wantCause(name, want)
		}
	}

	otherAudience := map[string]any{"aud": "other"}
	for want, token := range map[string]string{
		"unknown_key not_checked":      sign(stranger, "keyed", "keyed", nil),
		"unknown_client not_checked":   sign(idp, "nobody", "nobody", nil),
		"other_issuer not_checked":     sign(idp, "job", "job", nil), // the client has no keys
		"other_audience verified t1":   sign(idp, s.okta.url, "pod", otherAudience),
		"no_matching_rule verified t1": sign(idp, s.okta.url, "other", nil),
		"wrong_subject verified a?b":   sign(idp, "keyed", "job", map[string]any{"jti": "a\nb"}),
	} {
		authenticate(token)
		s.wantCause("assertion", want)
	}

	exchange(sign(idp, s.okta.url, "alice", otherAudience))
	s.wantCause("user", "other_audience not_checked")
	token := sign(idp, s.okta.url, "alice", nil)
	s.logIn("portal", token)

	s.exchange("portal", token, true)
	s.wantCause("second login", "reuse verified t1")
	idp.url = s.okta.url
	s.logout(idp.logoutToken(0))

	exchange(token)
	s.wantCause("after a logout", "revoked verified t1")
}

func TestOnlyTheLogTellsUnknownClientFromWrongSecret(t *testing.T) {
	t.Parallel()
	var reasons []string
	s := newTestServer(t, func(c *httpapi.Config) { c.Emit = func(r audit.Record) { reasons = append(reasons, r.Reason) } })
	send := func(id string) *httptest.ResponseRecorder {
		return s.send(setHeader(tokenFormRequest("grant_type=client_credentials"), "Authorization", basicAuth(id, "wrong")))
	}
	unknown := send("nobody").Body.String()
	s.wantCause("nobody", "unknown_client")
	known := send("orders").Body.String()
	s.wantCause("orders", "wrong_secret")
	expect.Equal(t, "response to an unknown client", unknown, known)
	if len(reasons) != 2 {
		t.Fatalf("got recorded reasons %q, want two", reasons)
	}
	expect.Equal(t, "recorded reason for an unknown client", reasons[0], reasons[1])
}

func TestCredentialCauses(t *testing.T) {
	t.Parallel()
	s := newMTLSServer(t)
	plain, untrusted := s.ca.Issue(t, "plain"), pemtest.NewCA(t).Issue(t, "plain")
	future := s.ca.Issue(t, "plain", func(c *x509.Certificate) { c.NotBefore = time.Now().Add(30 * time.Minute) })
	form := func(id string) *http.Request {
		return tokenFormRequest("grant_type=client_credentials&client_id=" + id)
	}
	sessions := func() *http.Request { return request(http.MethodGet, "/v1/sessions?subject=x", "") }
	auth := func(r *http.Request, values ...string) *http.Request { return setHeader(r, "Authorization", values...) }
	basic := basicAuth("orders", s.secrets["orders"])

	for name, c := range map[string]struct {
		request *http.Request
		want    string
	}{
		"nothing":                          {form("orders"), "no_credentials"},
		"secret under another scheme":      {auth(form("orders"), strings.Replace(basic, "Basic", "Digest", 1)), "no_credentials"},
		"secret without an ID":             {auth(sessions(), basicAuth("", "secret")), "no_credentials"},
		"two headers":                      {auth(form("orders"), basic, basic), "malformed"},
		"certificate and two headers":      {overMTLS(plain, auth(form("plain"), basic, basic)), "malformed"},
		"certificate and another scheme":   {overMTLS(plain, auth(form("plain"), "Digest x")), "no_credentials"},
		"certificate and no secret at /v1": {overMTLS(plain, auth(sessions(), basicAuth("plain", ""))), "no_credentials"},
		"unknown client":                   {overMTLS(plain, form("nobody")), "unknown_client"},
		"another CA":                       {overMTLS(untrusted, form("plain")), "wrong_certificate"},
		"another CA without an ID":         {overMTLS(untrusted, sessions()), "wrong_certificate"},
		"another SPIFFE ID":                {overMTLS(plain, form(ordersSPIFFEID)), "wrong_certificate"},
		"two clients":                      {overMTLS(s.ca.Issue(t, "shared"), sessions()), "ambiguous_client"},
		"expired":                          {overMTLS(s.ca.Issue(t, "plain", pemtest.ExpiresIn(-time.Minute)), form("plain")), "expired"},
		"not yet valid":                    {overMTLS(future, form("plain")), "not_yet_valid"},
	} {
		s.send(c.request)
		s.wantCause(name, c.want)
	}
}
