package failover_test

import (
	"crypto/ecdsa"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
)

// A logoutSite is a deployment of two replicas whose users log in at an identity provider.
type logoutSite struct {
	*harness.Stack

	portal harness.Client
	idpKey *ecdsa.PrivateKey
	users  int
}

const idpURL = "https://idp.example.com"

// newLogoutSite starts a site. The settings are added to the redis section.
func newLogoutSite(t *testing.T, o harness.Options, settings ...string) *logoutSite {
	t.Helper()
	key, jwks := harness.NewClusterKey(t)
	s := &logoutSite{portal: harness.NewClient(t, "portal"), idpKey: key}
	o.Replicas, o.LogLevel = 2, "warn"
	o.Clients += fmt.Sprintf(`  - {id: portal, secrets: [%q], grants: [token_exchange, refresh_token], introspect: true, sessions: all,
     users: [{issuer: idp, audience: portal}], audiences: ["https://api.example.com"]}
issuers: [{name: idp, issuer: %q, jwks: %s}]
`, s.portal.Hash, idpURL, jwks)
	edit := o.EditConfig
	o.EditConfig = func(config string) string {
		if edit != nil {
			config = edit(config)
		}
		return strings.Replace(config, "redis: {", "redis: {"+strings.Join(append(settings, "timeout: 1s, "), ", "), 1)
	}
	s.Stack = harness.New(t, &o)
	return s
}

// A login is a user's session.
type login struct {
	user, sid, access, refresh string

	revokedAt time.Time // when a logoutLoad received the confirmation
}

func (s *logoutSite) idpToken(t *testing.T, user string, claims map[string]any) string {
	t.Helper()
	now := time.Now()
	claims["iss"], claims["aud"], claims["sub"] = idpURL, "portal", user
	claims["iat"], claims["exp"], claims["jti"] = now.Unix(), now.Unix()+600, strconv.FormatInt(now.UnixNano(), 10)
	return harness.SignJWT(t, s.idpKey, claims)
}

func (s *logoutSite) tryLogin(t *testing.T, replica int, user string) (l login, ok bool) {
	t.Helper()
	r, err := s.Signet(replica).TryPost("/oauth2/token", s.portal, url.Values{
		"grant_type":           {"urn:ietf:params:oauth:grant-type:token-exchange"},
		"subject_token_type":   {"urn:ietf:params:oauth:token-type:id_token"},
		"requested_token_type": {"urn:ietf:params:oauth:token-type:refresh_token"},
		"subject_token":        {s.idpToken(t, user, map[string]any{})},
	})
	if err != nil || r.Status != http.StatusOK {
		return login{}, false
	}
	l = login{user: user, access: r.String(t, "access_token"), refresh: r.String(t, "refresh_token")}
	l.sid, _ = harness.Claims(t, l.access)["sid"].(string)
	return l, true
}

func (s *logoutSite) logIn(t *testing.T, replica int, user string) (l login) {
	t.Helper()
	harness.Eventually(t, time.Minute, user+" logs in", func() (ok bool) {
		l, ok = s.tryLogin(t, replica, user)
		return ok
	})
	return l
}

// newLogins logs in n new users.
func (s *logoutSite) newLogins(t *testing.T, n int) (logins []login) {
	t.Helper()
	for range n {
		s.users++
		logins = append(logins, s.logIn(t, s.users%2, "u"+strconv.Itoa(s.users)))
	}
	return logins
}

// revocationKinds are the values of the kind label of signet_revocations_restored_total.
var revocationKinds = []string{"session", "token", "sessions", "logout"}

// tryRevoke revokes at least l's access token, and reports whether Signet confirmed it.
func (s *logoutSite) tryRevoke(t *testing.T, replica int, kind string, l login) bool {
	t.Helper()
	return s.revoke(t, replica, kind, l) == http.StatusOK
}

// revoke is like tryRevoke, but returns the response's status, or 0 after an error.
func (s *logoutSite) revoke(t *testing.T, replica int, kind string, l login) (status int) {
	t.Helper()
	signet := s.Signet(replica)
	var r harness.Response
	switch kind {
	case "session":
		r, _ = signet.TryPost("/oauth2/revoke", s.portal, url.Values{"token": {l.refresh}})
	case "token":
		r, _ = signet.TryPost("/oauth2/revoke", s.portal, url.Values{"token": {l.access}})
	case "sessions":
		return s.sendDelete(t, replica, "/v1/sessions?subject=idp:"+l.user)
	case "logout":
		events := map[string]any{"http://schemas.openid.net/event/backchannel-logout": struct{}{}}
		r, _ = signet.TryPost("/oauth2/logout", s.portal, url.Values{"logout_token": {s.idpToken(t, l.user, map[string]any{"events": events})}})
	}
	return r.Status
}

// revokeAll revokes the logins through both replicas, in the order of revocationKinds. It retries
// until Signet has confirmed each.
func (s *logoutSite) revokeAll(t *testing.T, logins []login) {
	t.Helper()
	const concurrency = 16
	kinds := len(revocationKinds)
	confirmed := make([]bool, len(logins))
	harness.Eventually(t, time.Minute, "the revocations are confirmed", func() bool {
		var wg sync.WaitGroup
		for first := range concurrency {
			wg.Go(func() {
				for i := first; i < len(logins); i += concurrency {
					confirmed[i] = confirmed[i] || s.tryRevoke(t, (i+i/kinds)%2, revocationKinds[i%kinds], logins[i])
				}
			})
		}
		wg.Wait()
		return !slices.Contains(confirmed, false)
	})
}

// tryDelete sends a DELETE request as the portal, and reports whether it succeeded.
func (s *logoutSite) tryDelete(t *testing.T, replica int, path string) bool {
	t.Helper()
	return s.sendDelete(t, replica, path)/100 == 2
}

func (s *logoutSite) sendDelete(t *testing.T, replica int, path string) (status int) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodDelete, s.Signet(replica).URL+path, http.NoBody)
	if err != nil {
		t.Error(err)
		return 0
	}
	req.SetBasicAuth(s.portal.ID, s.portal.Secret)
	r, _ := s.Signet(replica).Send(req) // after an error, the status is 0
	return r.Status
}

// active reports whether l's access token is active. It retries while Redis is unavailable.
func (s *logoutSite) active(t *testing.T, replica int, l login) (active bool) {
	t.Helper()
	harness.Eventually(t, time.Minute, "a token is introspected", func() (ok bool) {
		r, _ := s.Signet(replica).TryPost("/oauth2/introspect", s.portal, url.Values{"token": {l.access}})
		active, ok = r.JSON["active"].(bool)
		return ok
	})
	return active
}

// wantActive checks each login's access token at both replicas. Their first decision counts.
func (s *logoutSite) wantActive(t *testing.T, when string, want bool, logins []login) {
	t.Helper()
	for _, l := range logins {
		for replica := range 2 {
			if s.active(t, replica, l) != want {
				t.Fatalf("%s: the token of %s at replica %d: got active = %t, want %t", when, l.user, replica, !want, want)
			}
		}
	}
}

// awaitCopy waits until both replicas have copied the log into Redis.
func (s *logoutSite) awaitCopy(t *testing.T) {
	t.Helper()
	for replica := range 2 {
		harness.Eventually(t, time.Minute, "the replica has copied the log into Redis", func() bool { return s.copied(t, replica) })
	}
}

func (s *logoutSite) copied(t *testing.T, replica int) bool {
	t.Helper()
	return strings.Contains(s.Signet(replica).Ops(t, "/status"), "up to date")
}

// reconfigure replaces a text in a replica's configuration, which takes effect when it restarts.
func (s *logoutSite) reconfigure(t *testing.T, replica int, from, to string) {
	t.Helper()
	path := s.Config(replica)
	testutil.WriteFile(t, path, strings.ReplaceAll(string(testutil.ReadFile(t, path)), from, to))
}

// restored returns how many revocations the replicas have restored.
func (s *logoutSite) restored(t *testing.T) float64 {
	t.Helper()
	const name = "signet_revocations_restored_total"
	return s.Signet(0).Metric(t, name, "") + s.Signet(1).Metric(t, name, "")
}

func (s *logoutSite) allConfirmed(t *testing.T) bool {
	t.Helper()
	const line = "\nsignet_revocations_unconfirmed 0\n"
	return strings.Contains(s.Signet(0).Ops(t, "/metrics"), line) && strings.Contains(s.Signet(1).Ops(t, "/metrics"), line)
}

// A logoutLoad continuously revokes logins in every way, through both replicas. The users then
// log in again.
type logoutLoad struct {
	*logoutSite

	stop func()

	mu      sync.Mutex
	revoked []login // Signet has confirmed their revocation
	later   []login // started after their user's revocation
}

func startLogouts(t *testing.T, s *logoutSite) *logoutLoad {
	t.Helper()
	// A lost revocation matters only if Redis keeps the login, so create the logins up front.
	logins := s.newLogins(t, 600)
	done := make(chan struct{})
	var wg sync.WaitGroup
	l := &logoutLoad{logoutSite: s, stop: sync.OnceFunc(func() { close(done); wg.Wait() })}
	t.Cleanup(l.stop)

	wg.Go(func() {
		tick := time.NewTicker(50 * time.Millisecond)
		defer tick.Stop()

		for i := 0; ; i++ {
			select {
			case <-done:
				return
			case <-tick.C:
			}
			replica := i / len(revocationKinds) % 2

			if len(logins) == 0 {
				if fresh, ok := s.tryLogin(t, replica, "fresh"+strconv.Itoa(i)); ok {
					logins = append(logins, fresh)
				}
				continue
			}

			// An unconfirmed logout can take effect later, so its user is left alone.
			if s.tryRevoke(t, replica, revocationKinds[i%len(revocationKinds)], logins[0]) {
				logins[0].revokedAt = time.Now()
				l.add(&l.revoked, logins[0])
			}
			logins = logins[1:]

			// For the clock skew's duration, a revocation also covers the IdP's new tokens.
			const lag = 45 // over two seconds
			if revoked := l.confirmed(); len(revoked) > lag {
				if again, ok := s.tryLogin(t, replica, revoked[len(revoked)-lag].user); ok {
					l.add(&l.later, again)
				}
			}
		}
	})

	l.await(t)
	return l
}

func (l *logoutLoad) add(list *[]login, item login) {
	l.mu.Lock()
	defer l.mu.Unlock()
	*list = append(*list, item)
}

func (l *logoutLoad) confirmed() []login {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.revoked)
}

// await waits until Signet has confirmed another 50 revocations.
func (l *logoutLoad) await(t *testing.T) {
	t.Helper()
	want := len(l.confirmed()) + 50
	harness.Eventually(t, 2*time.Minute, "revocations are confirmed", func() bool { return len(l.confirmed()) >= want })
}

// wantRevokedOn waits until both replicas use the given primary. Every confirmed revocation must
// then be in effect at once, before the log has been copied there.
func (l *logoutLoad) wantRevokedOn(t *testing.T, primary *node) {
	t.Helper()
	l.wantRevokedAfterSwitch(t, primary, time.Time{})
}

// wantRevokedAfterSwitch is like wantRevokedOn if the former primary is still running. From the given
// time on, one replica may have met the new primary while the other still revoked on the former one,
// so those revocations have the window of a failover that a replica misses.
func (l *logoutLoad) wantRevokedAfterSwitch(t *testing.T, primary *node, from time.Time) {
	t.Helper()
	for replica := range 2 {
		harness.Eventually(t, 2*time.Minute, "Signet reaches the primary", func() bool {
			probe, ok := l.tryLogin(t, replica, "probe")
			return ok && primary.stores(t, probe)
		})
	}

	var late []login
	for i, revoked := range l.confirmed() {
		if !from.IsZero() && revoked.revokedAt.After(from) {
			late = append(late, revoked)
		} else if l.active(t, i%2, revoked) {
			t.Errorf("the revocation of %s is undone after Signet reached %s", revoked.user, primary.name)
		}
	}
	l.awaitRejected(t, "after the replicas have switched", late)
	l.awaitCopy(t)
}

// finish stops the load, and checks every revocation and every later login that Redis has kept.
func (l *logoutLoad) finish(t *testing.T, primaries ...*node) {
	t.Helper()
	l.await(t)
	l.stop()
	harness.Eventually(t, time.Minute, "the replicas have confirmed their revocations", func() bool { return l.allConfirmed(t) })
	for _, revoked := range l.revoked {
		if l.active(t, 1, revoked) {
			t.Errorf("the revocation of %s is undone", revoked.user)
		}
	}
	kept := slices.DeleteFunc(l.later, func(later login) bool {
		return !slices.ContainsFunc(primaries, func(n *node) bool { return n.stores(t, later) })
	})
	for _, later := range kept {
		if !l.active(t, 1, later) {
			t.Errorf("a later login of %s was ended", later.user)
		}
	}
	t.Logf("%d confirmed revocations, %v restored writes, %d later logins", len(l.revoked), l.restored(t), len(kept))
	if l.restored(t) == 0 || len(kept) == 0 {
		t.Error("the test proves nothing without lost revocations and later logins")
	}
}

// stores reports whether n has the record or the tombstone of l's session.
func (n *node) stores(t *testing.T, l login) bool {
	t.Helper()
	return n.client.Exists(t.Context(), "signet:s:"+l.sid).Val() == 1
}
