package redisstate_test

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"signet/redisconn"
	"signet/redisstate"
	"signet/testutil"
	"signet/testutil/redistest"
)

func TestUseOnceWhenRedisIsFull(t *testing.T) {
	t.Parallel()
	client := redistest.Open(t, redisconn.Config{Addresses: []string{redistest.Start(t, "--maxmemory", "1")}, Timeout: time.Minute})
	list := redisstate.New(redisstate.StateConfig{Redis: client}).Denied
	for _, want := range []bool{true, false} {
		if first, _, err := list.UseOnce(t.Context(), "assertion", time.Hour); first != want || err != nil {
			t.Errorf("UseOnce = %t, %v, want %t", first, err, want)
		}
	}
}

func TestRestorerLogsEachLossOnce(t *testing.T) {
	t.Parallel()
	server := miniredis.RunT(t)
	client := redistest.Open(t, redisconn.Config{Addresses: []string{server.Addr()}, Timeout: time.Minute})
	state := redisstate.New(redisstate.StateConfig{Redis: client})
	var log testutil.LogBuffer
	restorer := state.Restorer(redisstate.RestorerConfig{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if err := state.Denied.Deny(t.Context(), "token", time.Hour); err != nil {
		t.Fatal(err)
	}
	server.FlushAll()
	restorer.Sync(t.Context())
	restorer.Sync(t.Context())
	if strings.Count(log.String(), "Redis lost revocations") != 1 {
		t.Errorf("want one message about the loss, got:\n%s", &log)
	}
}
