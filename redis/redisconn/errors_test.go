package redisconn_test

import (
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"signet/redis/redisconn"
)

func TestDescribeWriteFault(t *testing.T) {
	t.Parallel()
	server := miniredis.RunT(t)
	client := open(t, redisconn.Config{Addresses: []string{server.Addr()}, Timeout: time.Minute})
	for reply, want := range map[string]string{
		"":                                    "",
		"OOM command not allowed":             "is out of memory",
		"NOREPLICAS Not enough good replicas": "has too few replicas",

		"ERR Error running script (call to f_0): @user_script:1: @user_script: 1: -OOM command not allowed": "is out of memory", // Redis 6.2

		"ERR invalid argument: -OOM": "is rejecting Signet's test write",
	} {
		server.SetError(reply)
		if got := redisconn.DescribeFault(client.Set(t.Context(), "key", 1, 0).Err()); got != want {
			t.Errorf("%q: got %q, want %q", reply, got, want)
		}
	}
}
