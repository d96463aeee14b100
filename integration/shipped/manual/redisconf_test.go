package manual

import (
	"net/http"
	"net/url"
	"regexp"
	"testing"

	"signet/integration/harness"
	"signet/testutil/doctest"
	"signet/testutil/redistest"
)

// TestMinReplicasToWrite enables the setting that deploy/redis/redis.conf suggests, on a primary
// without replicas. Sessions are written by scripts, to which Redis applies it since 6.2.7.
func TestMinReplicasToWrite(t *testing.T) {
	t.Parallel()
	conf := doctest.Read(t, "deploy/redis/redis.conf")
	setting := regexp.MustCompile(`(?m)^# (min-replicas-to-write) (\d+)$`).FindStringSubmatch(conf.Text)
	if setting == nil {
		t.Fatalf("%s does not suggest min-replicas-to-write", conf.Name)
	}
	harness.Need(t, redistest.Installed() != "", "redis-server")
	stack := harness.New(t, &harness.Options{RetryOn503: true})
	_, refreshToken := stack.Signet(0).StartSession(t, stack.Demo, "user:alice")
	if err := stack.Redis.Client.ConfigSet(t.Context(), setting[1], setting[2]).Err(); err != nil {
		t.Fatal(err)
	}

	signet := stack.Signet(0).WithoutRetries()
	signet.PostJSON(t, "/v1/tokens", stack.Demo, map[string]any{"subject": "user:bob", "refresh": true}).Want(t, http.StatusServiceUnavailable)
	signet.Refresh(t, stack.Demo, refreshToken).Want(t, http.StatusServiceUnavailable)
	signet.Post(t, "/oauth2/revoke", stack.Demo, url.Values{"token": {refreshToken}}).Want(t, http.StatusServiceUnavailable)
}
