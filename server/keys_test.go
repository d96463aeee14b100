package server

import (
	"fmt"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"signet/redisconn"
	"signet/testutil/redistest"
	"signet/vaultkeys"
)

func TestLoadRemedyForDeniedRedisAccess(t *testing.T) {
	t.Parallel()
	server := miniredis.RunT(t)
	server.RequireAuth("password")
	client := redistest.Open(t, redisconn.Config{Addresses: []string{server.Addr()}, Timeout: time.Minute})
	err := fmt.Errorf("%w: %w", vaultkeys.ErrRevocationListUnavailable, client.Get(t.Context(), "key").Err())
	if got := new(service).loadRemedy(err); got != redisconn.Remedy(err) {
		t.Errorf("got %q, want %q", got, redisconn.Remedy(err))
	}
}
