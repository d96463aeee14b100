package cli

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/spf13/cobra"

	"signet/config"
	"signet/redis/redisconn"
	"signet/vaultkeys/lifecycle"
)

// A reportsRedis responds to the script that reads a ring's reports.
type reportsRedis struct {
	redisconn.Client

	frozen bool
	ttls   map[string]int64 // by key
}

func (r reportsRedis) EvalSha(ctx context.Context, _ string, keys []string, _ ...any) *redis.Cmd {
	if r.frozen {
		<-ctx.Done()
	}
	return redis.NewCmdResult(r.ttls[keys[0]], ctx.Err())
}

func TestUnusedRedisCheckTakesOneSecondForAllSites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		site := func(address string, client reportsRedis) Site {
			rings := []lifecycle.RingConfig{{Name: "new"}, {Name: "old"}}
			return Site{Config: &config.Config{Name: "signet", Rings: rings, Redis: config.Redis{Addresses: []string{address}}}, Redis: client}
		}
		var stderr strings.Builder
		cmd := &cobra.Command{}
		cmd.SetContext(t.Context())
		cmd.SetErr(&stderr)
		start := time.Now()
		WarnIfRedisUnused(cmd,
			site("frozen-1", reportsRedis{frozen: true}),
			site("frozen-2", reportsRedis{frozen: true}),
			site("used", reportsRedis{ttls: map[string]int64{"signet:maxttl:old": 1}}),
			site("empty", reportsRedis{}),
		)
		if took := time.Since(start); took != time.Second {
			t.Errorf("took %v, want 1s", took)
		}
		if got := stderr.String(); strings.Count(got, "warning:") != 1 || !strings.Contains(got, "the Redis at empty ") {
			t.Errorf("got %q, want a warning only about the empty Redis", got)
		}
	})
}
