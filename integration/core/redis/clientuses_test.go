package redis_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/redis/redisconn"
	"signet/redis/redisstate"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/redistest"
)

// The servers keep no append-only file, so a restart restores their last snapshot.
func TestClientUsesOutlastRestore(t *testing.T) {
	t.Parallel()
	install := newInstallation(t, currentFiles)
	serverConfig := install.config(t, currentFiles+"/redis.conf") + "\nappendonly no\nsave \"\"\n"

	t.Run("one server", func(t *testing.T) {
		t.Parallel()
		p := redistest.StartConfigured(t, serverConfig)
		n := &redistest.Node{Process: p, Admin: install.openAdmin(t, p.Addr)}
		defer func() { _ = n.Admin.Close() }()
		testRestoredUses(t, install.signetConfig(p.Addr), n)
	})

	t.Run("cluster", func(t *testing.T) {
		t.Parallel()
		c := redistest.StartCluster(t, redistest.ClusterConfig{
			Masters: 3,
			Config:  serverConfig,
			Admin:   func(addr string) *redis.Client { return install.openAdmin(t, addr) },
		})
		config := install.signetConfig(c.Masters[0].Addr)
		config.Cluster = true
		testRestoredUses(t, config, c.Masters...)
	})
}

func testRestoredUses(t *testing.T, config redisconn.Config, nodes ...*redistest.Node) {
	t.Helper()
	tracker := redisstate.New(redisstate.StateConfig{Redis: redistest.Open(t, config), Logger: slog.New(slog.DiscardHandler)}).ClientUses
	// A run begins as each of its minutes does, so a new run saves the wait for the next minute.
	run := func() (stop func()) {
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = tracker.Run(ctx) }) // it always returns nil
		t.Cleanup(running.Wait)
		return func() { cancel(); running.Wait() }
	}

	var credentials []redisstate.ClientCredential
	for n := range 10 { // which reach every shard
		credentials = append(credentials, redisstate.ClientCredential{Client: fmt.Sprint("job", n), Credential: "secret"})
	}
	await := func(what string, want int) (uses map[redisstate.ClientCredential]redisstate.ClientUse, since time.Time) {
		testutil.PollUntil(t, time.Minute, what, func() bool {
			var err error
			uses, since, err = tracker.Read(t.Context(), credentials)
			return err == nil && !since.IsZero() && len(uses) == want
		})
		return uses, since
	}

	stop := run()
	await("tracking has begun", 0)
	for _, n := range nodes {
		if err := n.Admin.Save(t.Context()).Err(); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range credentials {
		tracker.Record(c.Client, c.Credential, "10.0.0.1")
	}
	wantUses, wantSince := await("the uses are stored", len(credentials))
	stop()

	for _, n := range nodes {
		var args []string // a restart keeps only the configuration file
		for _, name := range []string{"cluster-enabled", "cluster-port", "cluster-node-timeout"} {
			args = append(args, "--"+name, n.Admin.ConfigGet(t.Context(), name).Val()[name])
		}
		n.Kill(t)
		n.Restart(t, args...)
	}
	await("the restore has lost the uses", 0)

	run()
	uses, since := await("the uses are stored again", len(credentials))
	expect.Equal(t, "uses", uses, wantUses)
	expect.Equal(t, "tracking start", since, wantSince)
}
