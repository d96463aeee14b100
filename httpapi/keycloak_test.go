package httpapi_test

import (
	"crypto/rand"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"signet/clients"
	"signet/testutil"
	"signet/testutil/doctest"
)

// A keycloakClient fakes the tokens that Keycloak 26.7 issues to one of its clients. The zero
// value of each setting is Keycloak's default.
type keycloakClient struct {
	*identityProvider

	id             string
	noNames        bool   // the client lacks the profile and service_account scopes
	rolesInIDToken bool   // "Add to ID token" in the "realm roles" mapper
	groupMapper    bool   // a "Group Membership" mapper
	audienceMapper string // "Included Custom Audience" in an "Audience" mapper
	noFullScope    bool   // "Full scope allowed" is disabled, and no role is in the client's scope
}

// A keycloakSession is the session of a person or a service account.
type keycloakSession struct {
	sub, username string
	sid           string   // empty for a transient session
	roles, groups []string // in addition to the defaults
	service       bool
}

func keycloakPerson(name string, roles ...string) keycloakSession {
	return keycloakSession{sub: "id-of-" + name, username: name, sid: rand.Text(), roles: roles}
}

func (k keycloakClient) serviceAccount(sid string) keycloakSession {
	return keycloakSession{sub: "SERVICE_ACCOUNT_ID", username: "service-account-" + k.id, sid: sid, service: true}
}

func (k keycloakClient) token(s keycloakSession, withRoles bool, more map[string]any) string {
	now := time.Now().Unix()
	claims := map[string]any{"iss": k.url, "sub": s.sub, "azp": k.id, "iat": now, "exp": now + 300, "acr": "1", "email_verified": false}
	if s.sid != "" {
		claims["sid"] = s.sid
	}
	if !k.noNames {
		claims["preferred_username"] = s.username
	}
	if !k.noNames && s.service {
		maps.Copy(claims, map[string]any{"client_id": k.id, "clientHost": "10.0.0.7", "clientAddress": "10.0.0.7"})
	}
	if withRoles && !k.noFullScope {
		claims["realm_access"] = map[string]any{"roles": append([]string{"default-roles-acme", "offline_access", "uma_authorization"}, s.roles...)}
	}
	if k.groupMapper && s.groups != nil {
		claims["groups"] = s.groups
	}
	maps.Copy(claims, more)
	return k.sign(claims)
}

func (k keycloakClient) idToken(s keycloakSession) string {
	return k.token(s, k.rolesInIDToken, map[string]any{"typ": "ID", "aud": k.id, "jti": rand.Text(), "at_hash": rand.Text()})
}

// accessToken returns an access token whose jti has the given prefix, which consists of two
// letters each for the kind of session, the kind of token and the grant.
func (k keycloakClient) accessToken(s keycloakSession, prefix string) string {
	audience := strings.Fields(k.audienceMapper)
	if !k.noFullScope { // the default roles include roles of the client "account"
		audience = append(audience, "account")
	}
	return k.token(s, true, map[string]any{"typ": "Bearer", "aud": audience, "jti": prefix + ":" + rand.Text()})
}

// logoutToken omits sid, as with "Backchannel logout session required" disabled, if s has none.
func (k keycloakClient) logoutToken(s keycloakSession) string {
	now := time.Now().Unix()
	claims := map[string]any{
		"iss": k.url, "sub": s.sub, "aud": k.id, "typ": "Logout", "iat": now, "exp": now + 120, "jti": rand.Text(),
		"events": map[string]any{"http://schemas.openid.net/event/backchannel-logout": struct{}{}},
	}
	if s.sid != "" {
		claims["sid"] = s.sid
	}
	return k.sign(claims)
}

// newKeycloakServer returns a server with the clients file from the manual's Keycloak guide,
// after applying [doctest.Replace], and the Keycloak client of its intranet.
func newKeycloakServer(t *testing.T, oldnew ...string) (*federationServer, keycloakClient) {
	t.Helper()
	const realm = "https://sso.example.com/realms/acme"
	s := newFederationServer(t)
	k := keycloakClient{identityProvider: newIdentityProvider(t, realm), id: "intranet"}
	secret, hash := clients.NewSecret()
	s.secrets[k.id] = secret
	page := doctest.Read(t, "docs/integrate/identity-providers.md")
	file := page.BlockWith(t, "- id: intranet", realm+`"`, realm+`", jwks: {url: "`+k.jwksServer.URL+`"}`, "sha256:...", hash)
	testutil.WriteFile(t, s.clientsPath, doctest.Replace(t, page.Name, file, oldnew...))
	if err := s.clients.Reload(); err != nil || len(s.clients.Errors()) > 0 {
		t.Fatal(err, s.clients.Errors())
	}
	return s, k
}

const documentedRole = "realm_access: {roles: clerk}"

func TestKeycloakRoleAndGroup(t *testing.T) {
	t.Parallel()
	s, k := newKeycloakServer(t)
	wantRejected := func(token, claim string) {
		t.Helper()
		s.wantErrorText(s.exchange("intranet", token, true), http.StatusBadRequest, "invalid_request", claim)
	}
	ada := keycloakPerson("ada", "clerk")
	wantRejected(k.idToken(ada), "realm_access")
	wantRejected(k.accessToken(ada, "onrtac"), "aud must be intranet")
	k.rolesInIDToken = true
	if _, claims := s.logIn("intranet", k.idToken(ada)); claims["sub"] != "keycloak:id-of-ada" {
		t.Errorf("got claims %v, want the subject keycloak:id-of-ada", claims)
	}
	wantRejected(k.idToken(keycloakPerson("bob")), "realm_access")
	other := k
	other.id, other.audienceMapper = "wiki", "intranet"
	wantRejected(other.accessToken(ada, "onrtac"), "azp")

	const documentedGroup = "groups: /staff"
	if !strings.Contains(doctest.Read(t, "docs/integrate/identity-providers.md").Prose(), "`"+documentedGroup+"`") {
		t.Errorf("the manual does not show the rule %s", documentedGroup)
	}
	s, k = newKeycloakServer(t, documentedRole, documentedGroup)
	k.groupMapper = true
	wantRejected(k.idToken(ada), "groups")
	ada.groups = []string{"/staff"}
	s.logIn("intranet", k.idToken(ada))
}

func TestKeycloakServiceAccountIsNotAUser(t *testing.T) {
	t.Parallel()
	// Without the workload's rule, nothing but the token identifies the service account.
	noWorkload := []string{"SERVICE_ACCOUNT_ID", "another"}
	s, k := newKeycloakServer(t, append(noWorkload, documentedRole, "realm_access: {roles: default-roles-acme}")...)
	k.rolesInIDToken, k.audienceMapper = true, "intranet"
	wantRejected := func(token, text string) {
		t.Helper()
		s.wantErrorText(s.exchange("intranet", token, true), http.StatusBadRequest, "invalid_request", text)
		if lines := s.accessLog(); !strings.Contains(lines[len(lines)-1]["error"].(string), text) { //nolint:forcetypeassert // a panic fails the test
			t.Errorf("the log does not say %q: %v", text, lines[len(lines)-1])
		}
	}
	wantRejected(k.idToken(k.serviceAccount("")), "its clientAddress claim")
	wantRejected(k.idToken(keycloakPerson("service-account-manager")), "its preferred_username claim")
	k.noNames = true
	for session, sid := range map[string]string{"tr": "", "on": "s1", "of": "s2"} {
		for _, kind := range []string{"rt", "lt"} {
			wantRejected(k.accessToken(k.serviceAccount(sid), session+kind+"cc"), "its jti claim")
		}
	}
	s.logIn("intranet", k.accessToken(keycloakPerson("ada"), "onrtac"))

	// ID tokens and refreshed tokens have no marker, so a default role admits them.
	s.logIn("intranet", k.idToken(k.serviceAccount("s3")))
	s.logIn("intranet", k.accessToken(k.serviceAccount("s4"), "onrtrt"))
	s, k = newKeycloakServer(t, noWorkload...)
	k.rolesInIDToken, k.audienceMapper, k.noNames = true, "intranet", true
	wantRejected(k.idToken(k.serviceAccount("s3")), "realm_access")
	wantRejected(k.accessToken(k.serviceAccount("s4"), "onrtrt"), "realm_access")
}

func TestKeycloakServiceAccountAsWorkload(t *testing.T) {
	t.Parallel()
	s, k := newKeycloakServer(t)
	k.id = "reports"
	for _, c := range []struct {
		audienceMapper string
		noFullScope    bool
		session        keycloakSession
		want           int
	}{
		{"", false, k.serviceAccount(""), http.StatusUnauthorized},
		{"", true, k.serviceAccount(""), http.StatusUnauthorized},
		{issuerURL, false, k.serviceAccount(""), http.StatusUnauthorized},
		{issuerURL, true, keycloakPerson("ada"), http.StatusUnauthorized},
		{issuerURL, true, k.serviceAccount(""), http.StatusOK},
	} {
		k.audienceMapper, k.noFullScope = c.audienceMapper, c.noFullScope
		form := "grant_type=client_credentials" + formAssertion(k.accessToken(c.session, "trrtcc"))
		if w := s.send(tokenFormRequest(form)); w.Code != c.want {
			t.Errorf("%+v: got status %d: %s", c, w.Code, w.Body)
		}
	}
}

func TestKeycloakLogout(t *testing.T) {
	t.Parallel()
	s, k := newKeycloakServer(t)
	k.rolesInIDToken = true
	laptop, phone := keycloakPerson("ada", "clerk"), keycloakPerson("ada", "clerk")
	onLaptop, _ := s.logIn("intranet", k.idToken(laptop))
	onPhone, _ := s.logIn("intranet", k.idToken(phone))

	s.logout(k.logoutToken(laptop))
	s.wantError(s.refresh("intranet", onLaptop), http.StatusBadRequest, "invalid_grant")
	onPhone, _ = s.parseTokens(s.refresh("intranet", onPhone))

	laptop.sid = ""
	s.logout(k.logoutToken(laptop))
	s.wantError(s.refresh("intranet", onPhone), http.StatusBadRequest, "invalid_grant")
}
