package redis_test

import (
	"crypto/ecdsa"
	"crypto/rand"
	"fmt"
	"net/http"
	"net/url"
	"os/exec"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil/doctest"
	"signet/testutil/expect"
	"signet/testutil/realtest"
)

const (
	peopleIdP     = "https://idp.example.com"
	peopleAPI     = "https://api.example.com"
	aliceAddress  = "alice@example.com"
	tokenTypeStem = "urn:ietf:params:oauth:token-type:"
)

// A peopleSite has a portal for an identity provider's users, a login service and an agent.
type peopleSite struct {
	*harness.Stack

	primaries            []*redisServer
	portal, login, agent harness.Client
	idpKey               *ecdsa.PrivateKey
}

// TestPeople answers an operator's questions with Redis Cluster, under the previous release's ACL.
func TestPeople(t *testing.T) {
	t.Parallel()
	config, primaries := startPrimaries(t, releasedFiles)
	key, jwks := harness.NewClusterKey(t)
	s := &peopleSite{
		primaries: primaries, idpKey: key,
		portal: harness.NewClient(t, "portal"), login: harness.NewClient(t, "login"), agent: harness.NewClient(t, "agent"),
	}
	options := stackOptions(t, config)
	options.RetryOn503 = true
	options.Clients = fmt.Sprintf(`  - {id: portal, secrets: [%[1]q], grants: [token_exchange, refresh_token], users: [{issuer: idp, audience: portal}],
     audiences: [%[4]q], introspect: true, sessions: all}
  - {id: login, secrets: [%[2]q], grants: [issue, refresh_token], subjects: ["user:*"], claims: [email], audiences: [%[4]q], sessions: own}
  - {id: agent, secrets: [%[3]q], grants: [token_exchange], exchanges: [%[4]q], audiences: [%[4]q]}
issuers: [{name: idp, issuer: %[5]q, jwks: %[6]s}]
`, s.portal.Hash, s.login.Hash, s.agent.Hash, peopleAPI, peopleIdP, jwks)
	s.Stack = harness.New(t, options)

	t.Run("offboarding", s.checkOffboarding)
	t.Run("erasure", s.checkErasure)
	t.Run("automation", s.checkAutomation)
	t.Run("endings", s.checkEndings)
	t.Run("exchanges", s.checkExchanges)
	for _, primary := range primaries {
		expect.Equal(t, "number of denials", len(readDenials(t, primary.admin, "signet")), 0)
	}
}

func (s *peopleSite) idpToken(t *testing.T, claims map[string]any) string {
	t.Helper()
	now := time.Now().Unix()
	claims["iss"], claims["aud"], claims["iat"], claims["exp"], claims["jti"] = peopleIdP, "portal", now, now+600, rand.Text()
	return harness.SignJWT(t, s.idpKey, claims)
}

func (s *peopleSite) exchange(t *testing.T, client harness.Client, token, from, to string) harness.Response {
	t.Helper()
	return s.Signet(0).Post(t, "/oauth2/token", client, url.Values{
		"grant_type":           {"urn:ietf:params:oauth:grant-type:token-exchange"},
		"subject_token":        {token},
		"subject_token_type":   {tokenTypeStem + from},
		"requested_token_type": {tokenTypeStem + to},
	}).Want(t, http.StatusOK)
}

func (s *peopleSite) fromProvider(t *testing.T, to string, claims map[string]any) harness.Response {
	t.Helper()
	return s.exchange(t, s.portal, s.idpToken(t, claims), "id_token", to)
}

func (s *peopleSite) fromLogin(t *testing.T, subject, address string, session bool) harness.Response {
	t.Helper()
	request := map[string]any{"subject": subject, "refresh": session, "claims": map[string]any{"email": address}}
	return s.Signet(0).PostJSON(t, "/v1/tokens", s.login, request).Want(t, http.StatusOK)
}

func (s *peopleSite) wantActive(t *testing.T, want bool, responses ...harness.Response) {
	t.Helper()
	for i, r := range responses {
		expect.Equal(t, fmt.Sprint("token ", i, " is active"), s.Signet(0).Active(t, s.portal, r.String(t, "access_token")), want)
	}
}

func (s *peopleSite) sessions(t *testing.T, code int, args string, want ...string) string {
	t.Helper()
	return harness.Command{}.Run(t, append(strings.Fields("sessions "+args), "--config", s.Config(0))...).Want(t, code, want...).Output()
}

func (s *peopleSite) checkOffboarding(t *testing.T) {
	hers := []harness.Response{
		s.fromProvider(t, "refresh_token", map[string]any{"sub": "00u4d", "email": "Alice@Example.com", "email_verified": false}),
		s.fromProvider(t, "access_token", map[string]any{"sub": "00u9z", "preferred_username": aliceAddress}),
		s.fromLogin(t, "user:alice", aliceAddress, true),
	}
	colleague := s.fromLogin(t, "user:bob", "bob@example.com", true)

	s.sessions(t, 0, "revoke --yes --email "+aliceAddress, "idp:00u4d: 1", "idp:00u9z: 0", "user:alice: 1")
	s.wantActive(t, false, hers...)
	s.wantActive(t, true, colleague)
	for _, primary := range s.primaries {
		primary.do(t, "CONFIG", "SET", "rdbcompression", "no")
		for _, key := range primary.admin.Keys(t.Context(), "*").Val() {
			if stored := key + primary.admin.Dump(t.Context(), key).Val(); strings.Contains(strings.ToLower(stored), aliceAddress) {
				t.Errorf("%s has the address", key)
			}
		}
	}
}

// checkErasure runs the manual's commands, with a function in place of redis-cli.
func (s *peopleSite) checkErasure(t *testing.T) {
	realtest.NeedProgram(t, "openssl", "openssl")
	script := doctest.Read(t, "docs/security/personal-data.md").Section(t, "Erase a person").BlockWith(t, "redis-cli DEL")
	out, err := exec.CommandContext(t.Context(), "sh", "-c", strings.Replace(script, "redis-cli DEL", "printf %s", 1)).Output()
	if err != nil {
		t.Fatal(err)
	}
	deleted := int64(0)
	for _, primary := range s.primaries {
		deleted += primary.admin.Del(t.Context(), string(out)).Val() // only one has the slot
	}
	expect.Equal(t, "deleted keys", deleted, 1)
	s.sessions(t, 1, "list --email "+aliceAddress, "no recent login")
}

func (s *peopleSite) checkAutomation(t *testing.T) {
	const address = "carol+hr@example.com"
	hers := []harness.Response{
		s.fromProvider(t, "refresh_token", map[string]any{"sub": "00u5c", "email": address}),
		s.fromLogin(t, "user:carol", address, true),
	}
	path := "/v1/sessions?email=" + url.QueryEscape(address)

	s.Signet(0).Request(t, http.MethodDelete, path, s.login).Want(t, http.StatusForbidden)
	s.Signet(0).Request(t, http.MethodDelete, path+"&subject=user:carol", s.portal).Want(t, http.StatusBadRequest)
	s.wantActive(t, true, hers...)

	r := s.Signet(0).Request(t, http.MethodDelete, path, s.portal).Want(t, http.StatusOK)
	expect.Equal[any](t, "subjects", r.JSON["subjects"], []any{"idp:00u5c", "user:carol"})
	s.wantActive(t, false, hers...)
}

func (s *peopleSite) checkEndings(t *testing.T) {
	replica := s.Signet(0)
	logout := map[string]any{"sid": "provider_logout", "events": map[string]any{"http://schemas.openid.net/event/backchannel-logout": struct{}{}}}
	for ending, test := range map[string]struct {
		end         func(sid, token string)
		state, told string
	}{
		"logout": {func(_, token string) {
			replica.Post(t, "/oauth2/revoke", s.portal, url.Values{"token": {token}}).Want(t, http.StatusOK)
		}, "by an application", "an application has logged the user out"},
		"provider_logout": {func(_, _ string) {
			replica.Post(t, "/oauth2/logout", s.portal, url.Values{"logout_token": {s.idpToken(t, logout)}}).Want(t, http.StatusOK)
		}, "by the provider", "logged out at the identity provider"},
		"reuse": {func(_, token string) {
			second := replica.Refresh(t, s.portal, token).Want(t, http.StatusOK).String(t, "refresh_token")
			replica.Refresh(t, s.portal, second).Want(t, http.StatusOK)
			replica.Refresh(t, s.portal, token).Want(t, http.StatusBadRequest)
		}, "was reused", "was sent again"},
		"operator": {func(sid, _ string) {
			s.sessions(t, 0, "revoke --yes --sid="+sid)
		}, "by an operator", "invalid, expired, revoked or already used"},
	} {
		r := s.fromProvider(t, "refresh_token", map[string]any{"sub": "00u6d", "sid": ending, "email": "dave@example.com"})
		sid, token := fmt.Sprint(harness.Claims(t, r.String(t, "access_token"))["sid"]), r.String(t, "refresh_token")
		test.end(sid, token)

		_, row, _ := strings.Cut(s.sessions(t, 0, "list --ended --email dave@example.com"), sid)
		row, _, _ = strings.Cut(row, "\n")
		if !strings.Contains(row, test.state) {
			t.Errorf("%s: got the row %q, want %q in it", ending, row, test.state)
		}
		if told := replica.Refresh(t, s.portal, token).String(t, "error_description"); !strings.Contains(told, test.told) {
			t.Errorf("%s: got the description %q, want %q in it", ending, told, test.told)
		}
		harness.Eventually(t, time.Minute, "the log names "+ending, func() bool {
			return strings.Contains(replica.Log(), `"cause":"revoked","ending":"`+ending+`"`)
		})
	}
}

func (s *peopleSite) checkExchanges(t *testing.T) {
	delegate := func(subject string) harness.Response {
		source := s.fromLogin(t, subject, "", false).String(t, "access_token")
		return s.exchange(t, s.agent, source, "access_token", "access_token")
	}
	erins, franks := delegate("user:erin"), delegate("user:frank")
	s.Signet(0).Request(t, http.MethodDelete, "/v1/sessions?subject=user:erin", s.login).Want(t, http.StatusOK)
	s.wantActive(t, false, erins)
	s.wantActive(t, true, franks)
	s.Signet(0).Request(t, http.MethodDelete, "/v1/sessions?client=login", s.portal).Want(t, http.StatusOK)
	s.wantActive(t, false, franks)

	// The provider's token has no sid, so it outlasts the logout of another device.
	earlier := s.idpToken(t, map[string]any{"sub": "00u7g"})
	logout := map[string]any{"sub": "00u7g", "sid": "phone", "events": map[string]any{"http://schemas.openid.net/event/backchannel-logout": struct{}{}}}
	s.Signet(0).Post(t, "/oauth2/logout", s.portal, url.Values{"logout_token": {s.idpToken(t, logout)}}).Want(t, http.StatusOK)
	s.wantActive(t, true, s.exchange(t, s.portal, earlier, "id_token", "access_token")) // after any 503s
}
