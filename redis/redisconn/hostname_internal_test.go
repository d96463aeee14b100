package redisconn

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

func TestHostnameIsNotFollowedWithoutConnections(t *testing.T) {
	t.Parallel()
	dial := func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
	d := &hostnameDialer{options: &redis.UniversalOptions{Dialer: dial}, pollInterval: time.Hour}
	d.follow(t.Context())
	if d.scheduled.Load() {
		t.Error("another check was scheduled")
	}
}
