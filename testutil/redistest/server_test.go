package redistest_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/testutil/redistest"
)

func TestServer(t *testing.T) {
	t.Parallel()
	addr := redistest.Server(t)
	client := redis.NewClient(&redis.Options{Addr: addr})
	t.Cleanup(func() { _ = client.Close() })
	const d = 20 * time.Millisecond
	before := redistest.Now(t, client)
	redistest.Wait(t, client, d)
	if waited := redistest.Now(t, client).Sub(before); waited < d {
		t.Errorf("waited %v, want at least %v", waited, d)
	}
}
