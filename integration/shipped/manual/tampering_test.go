package manual

import (
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil/doctest"
	"signet/testutil/expect"
	"signet/testutil/redistest"
)

func TestTamperingRunbookRestoresDeletedRevocations(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	in := newIncident(t, false)
	section := in.page.Section(t, "Tampered Redis data")
	redis, token := in.Redis.Client, in.host.ClientCredentials(t, in.Demo)
	key := fmt.Sprint("signet:jti:", harness.Claims(t, token)["jti"])
	in.host.Post(t, "/oauth2/revoke", in.Demo, url.Values{"token": {token}}).Want(t, http.StatusOK)

	// Let the replica copy the new entry first, or that copy could repair the tampering.
	in.restartAndAwaitCopy(t, section)
	if err := redis.Del(t.Context(), key).Err(); err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "active after the tampering", in.host.Active(t, in.Demo, token), false)

	in.restartAndAwaitCopy(t, section)

	expect.Equal(t, "revocations in Redis", redis.Exists(t.Context(), key).Val(), 1)
}

// restartAndAwaitCopy restarts the first replica, and waits for the log message that a procedure names.
func (in *incident) restartAndAwaitCopy(t *testing.T, procedure doctest.Page) {
	t.Helper()
	message := procedure.Inline(t, "^copied ")[0]
	in.Restart(t, in.host)
	harness.Eventually(t, time.Minute, "the replica logs "+message, func() bool {
		log := in.host.Log()
		return strings.LastIndex(log, message) > strings.LastIndex(log, `"msg":"reading the revocation log"`)
	})
}

func TestTamperingRunbookReplacesFalseRevocationTimes(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	in := newIncident(t, false)
	_, earlier := in.host.StartSession(t, in.loginService, "user:alice")
	revoke := confirmed(in.page.Section(t, "Tampered Redis data").BlockWith(t, "sessions revoke", "CLIENT", in.loginService.ID, "SUBJECT", "user:alice"))
	in.term.run(t, revoke)

	redis := in.Redis.Client
	keys, err := redis.Keys(t.Context(), "signet:n[cup]:*").Result()
	if err != nil || len(keys) != 3 {
		t.Fatalf("got the revocation times %q (%v), want all three kinds", keys, err)
	}
	for _, key := range keys {
		future := regexp.MustCompile(`\d{13}`).ReplaceAllString(redis.Get(t.Context(), key).Val(), "4000000000000")
		if err := redis.Set(t.Context(), key, future, 0).Err(); err != nil {
			t.Fatal(err)
		}
	}
	login := map[string]any{"subject": "user:alice", "refresh": true}
	in.host.WithoutRetries().PostJSON(t, "/v1/tokens", in.loginService, login).Want(t, http.StatusServiceUnavailable)

	in.term.run(t, revoke)
	in.host.StartSession(t, in.loginService, "user:alice")
	in.host.Refresh(t, in.loginService, earlier).Want(t, http.StatusBadRequest)
}

func TestTamperingRunbookEndsFalseTimeForWholeDeployment(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	harness.NeedProgram(t, "redis-tools", "redis-cli")
	in := newIncident(t, false)
	forged := fmt.Sprintf(`{"lost":%d}`, time.Now().Add(50*time.Minute).UnixMilli())
	if err := in.Redis.Client.Set(t.Context(), "signet:jti:log:{0}", forged, 0).Err(); err != nil {
		t.Fatal(err)
	}
	newTokenIsActive := func() bool { return in.host.Active(t, in.Demo, in.host.ClientCredentials(t, in.Demo)) }
	harness.Eventually(t, time.Minute, "new tokens are rejected", func() bool { return !newTokenIsActive() })

	in.term.run(t, in.page.Section(t, "Tampered Redis data").BlockWith(t, "UNLINK", "redis-cli", "redis-cli -u redis://"+in.Redis.Addr))
	in.Restart(t, in.host)

	expect.Equal(t, "a new token is active", newTokenIsActive(), true)
}

// A rotation alone would restore signing, but leave the condition of SignetKeyOutOfOrder.
func TestTamperingRunbookEndsFalseKeyRevocation(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process)
	in := newIncident(t, false)
	in.reconfigure(t, func(config string) string { // a keeper would rotate the key by itself
		return regexp.MustCompile(`(?m)^keeper: .*\n`).ReplaceAllString(config, "")
	})
	in.Restart(t, in.host)
	section, term := in.page.Section(t, "Tampered Redis data"), in.asKeyOperator(t)

	before := in.host.ClientCredentials(t, in.Demo)
	kid := harness.KID(t, before)
	if err := in.Redis.Client.HSet(t.Context(), "signet:revoked", kid, "{}").Err(); err != nil {
		t.Fatal(err)
	}
	paging := func() bool { return in.host.Metric(t, "signet_ring_version_state", `state="revoked"`) > 0 }
	listedAsRevoked := func() bool {
		return regexp.MustCompile(kid + ` +revoked`).MatchString(term.run(t, inlineCommand(t, section, "signet keys list")))
	}
	harness.Eventually(t, time.Minute, "the alert's condition holds", paging)

	plan := term.run(t, inlineCommand(t, section, "signet keys rotate")+" --yes")
	wantText(t, "the plan", plan, "starts signing as soon as")
	in.awaitNewKey(t, before)
	expect.Equal(t, "listed as revoked after the rotation", listedAsRevoked(), true)

	term.run(t, strings.Replace(inlineCommand(t, section, "signet keys revoke"), "KID", kid, 1)+" --yes")

	expect.Equal(t, "listed as revoked in the end", listedAsRevoked(), false)
	harness.Eventually(t, time.Minute, "the alert's condition ends", func() bool { return !paging() })
	in.checkClients(t, section)
}

func TestTamperingRunbookChecksOldPassword(t *testing.T) {
	t.Parallel()
	harness.NeedProgram(t, "redis-tools", "redis-cli")
	server := redistest.StartConfigured(t, "bind 127.0.0.1\nport PORT\ndir \"DIR\"\nrequirepass admin\n")
	check := inlineCommand(t, doctest.Read(t, "docs/incidents/clients-and-users.md").Section(t, "Tampered Redis data"), "AUTH")

	for _, user := range []string{"signet", "default"} {
		t.Run(user, func(t *testing.T) {
			auth := doctest.Replace(t, "the check", check, "signet", user)
			awaitReply(t, server, "admin", "ACL SETUSER "+user+" on >"+newPassword+" >"+oldPassword, "OK")
			expect.Equal(t, "reply while both passwords work", redisCLI(t, server, "admin", auth), "OK\n")

			awaitReply(t, server, "admin", "ACL SETUSER "+user+" <"+oldPassword, "OK")

			wantText(t, "the reply", redisCLI(t, server, "admin", auth), "WRONGPASS")
		})
	}
}
