package keyadmin_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2"

	"signet/admin/keyadmin"
	"signet/redis/redisconn"
	"signet/redis/redisstate"
	"signet/testutil/redistest"
)

func TestNoteNamesSentinelPassword(t *testing.T) {
	t.Parallel()
	sentinel := miniredis.RunT(t)
	sentinel.SetError("NOAUTH Authentication required.")
	client := redistest.Open(t, redisconn.Config{Addresses: []string{sentinel.Addr()}, MasterName: "main", Timeout: time.Minute})
	err := client.Ping(t.Context()).Err()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.cfg.Revoked = deniedList{f.redis.Revoked, err}
		if got := fmt.Sprint(f.list().Notes); !strings.Contains(got, "redis.sentinel_password") {
			t.Errorf("got %q, want a mention of redis.sentinel_password", got)
		}
	})
}

type deniedList struct {
	keyadmin.RevocationList

	err error
}

func (l deniedList) List(context.Context) (map[string]redisstate.Revocation, error) {
	return nil, l.err
}
