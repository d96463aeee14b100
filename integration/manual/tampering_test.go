package manual

import (
	"net/http"
	"regexp"
	"testing"

	"signet/integration/harness"
)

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
