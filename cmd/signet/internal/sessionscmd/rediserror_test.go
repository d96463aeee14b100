package sessionscmd

import (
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
	clitest.WantContains(t, err.Error(), redisconn.AccessDeniedRemedy)
}
