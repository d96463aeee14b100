package sessionscmd

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"signet/cmd/signet/internal/clitest"
	"signet/config"
	"signet/redisconn"
	"signet/testutil/redistest"
)

func TestDeniedRedisAccessHasRemedy(t *testing.T) {
	t.Parallel()
	server := miniredis.RunT(t)
	server.RequireAuth("password")
	client := redistest.Open(t, redisconn.Config{Addresses: []string{server.Addr()}, Timeout: time.Minute})
	manager := sessionManager{cfg: &config.Config{}}
	err := manager.wrapRedisError(client.Get(t.Context(), "key").Err())
	clitest.WantContains(t, err.Error(), "check redis.username and redis.password")
}

func TestTimeoutSuggestsServerWithoutTLS(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		tls  *config.ClientTLS
		err  error
		want bool
	}{
		{&config.ClientTLS{}, context.DeadlineExceeded, true},
		{&config.ClientTLS{}, os.ErrClosed, false},
		{nil, context.DeadlineExceeded, false},
	} {
		manager := sessionManager{cfg: &config.Config{Redis: config.Redis{TLS: c.tls}}}
		if got := manager.wrapRedisError(c.err).Error(); strings.Contains(got, "redis.tls") != c.want {
			t.Errorf("got %q, want a mention of redis.tls = %t", got, c.want)
		}
	}
}
