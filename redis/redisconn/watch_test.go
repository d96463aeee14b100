package redisconn_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/internal/finding"
	"signet/redis/redisconn"
	"signet/testutil/expect"
	"signet/testutil/redistest"
)

// infoClient responds to INFO with its text, or fails if that is empty. Any other command,
// such as CONFIG GET, panics.
type infoClient struct {
	redisconn.Client

	text chan string // holds one value
}

func (c infoClient) Info(context.Context, ...string) *redis.StringCmd {
	text := <-c.text
	c.text <- text
	if text == "" {
		return redis.NewStringResult("", errDown)
	}
	return redis.NewStringResult(strings.ReplaceAll(text, " ", "\r\n"), nil)
}

func TestWatchSettings(t *testing.T) {
	t.Parallel()
	const (
		safe   = "maxmemory_policy:noeviction aof_enabled:1"
		evicts = "maxmemory_policy:volatile-lru aof_enabled:1"
		noFile = "maxmemory_policy:noeviction aof_enabled:0"
		hidden = "used_memory:1"
		down   = ""

		firstWrite = safe + " aof_rewrite_in_progress:1 aof_base_size:0"
		scheduled  = safe + " aof_rewrite_scheduled:1 aof_base_size:0"
		failed     = safe + " aof_rewrite_scheduled:1 aof_base_size:0 aof_last_bgrewrite_status:err"
		rewrite    = safe + " aof_rewrite_in_progress:1 aof_base_size:104"
		empty      = safe + " aof_rewrite_in_progress:0 aof_base_size:0 aof_last_bgrewrite_status:ok"
	)
	problem := redisconn.CheckPersistence(map[string]string{"aof_enabled": "0"})
	noFsync := redisconn.CheckPersistence(map[string]string{"aof_enabled": "1", "appendfsync": "no"})
	unreported := redisconn.CheckPersistence(nil)

	for name, test := range map[string]struct {
		atStartup    []finding.Finding
		states       []string // each lasts a minute
		warns, infos int
		want         string // the final warnings, up to their first comma
	}{
		"safe":                  {nil, []string{safe, down, safe}, 0, 0, ""},
		"eviction returns":      {nil, []string{safe, evicts}, 1, 0, "maxmemory-policy is volatile-lru"},
		"another policy":        {nil, []string{evicts, "maxmemory_policy:allkeys-lru"}, 2, 0, "maxmemory-policy is allkeys-lru"},
		"file disabled":         {nil, []string{noFile, down, noFile, down}, 1, 0, "appendonly is no"},
		"loading":               {nil, []string{safe, noFile + " loading:1", safe}, 0, 0, ""},
		"loading in place":      {nil, []string{noFile + " loading:0 async_loading:1"}, 0, 0, ""},
		"revealed later":        {unreported, []string{safe}, 0, 1, ""},
		"managed service":       {nil, []string{hidden}, 0, 0, ""},
		"known since startup":   {problem, []string{noFile, down, noFile}, 0, 0, "appendonly is no"},
		"known but hidden":      {problem, []string{hidden}, 0, 0, "appendonly is no"},
		"fixed":                 {problem, []string{safe, safe}, 0, 1, ""},
		"fixed but not saved":   {problem, []string{safe, noFile}, 1, 1, "appendonly is no"},
		"another warning stays": {noFsync, []string{safe}, 0, 0, "appendfsync is no"},
		"first write":           {problem, []string{firstWrite}, 1, 0, "Redis is still writing its append-only file"},
		"first write scheduled": {problem, []string{scheduled}, 1, 0, "Redis is still writing its append-only file"},
		"first write fails":     {problem, []string{failed, failed}, 1, 0, "Redis failed to write its append-only file"},
		"written at last":       {problem, []string{failed, safe}, 1, 1, ""},
		"enabled again":         {problem, []string{rewrite}, 0, 0, "appendonly is no"},
		"routine rewrite":       {nil, []string{safe, rewrite, safe}, 0, 0, ""},
		"new server":            {nil, []string{empty}, 0, 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				warnings := test.atStartup
				client := infoClient{text: make(chan string, 1)}
				client.text <- down
				go func() {
					for _, state := range test.states {
						<-client.text
						client.text <- state
						time.Sleep(time.Minute)
					}
				}()
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(len(test.states))*time.Minute)
				defer cancel()

				var log strings.Builder
				_ = redisconn.WatchSettings(ctx, client, warnings, func(w []finding.Finding) { warnings = w }, slog.New(slog.NewTextHandler(&log, nil)))

				var got []string
				for _, w := range warnings {
					start, _, _ := strings.Cut(w.Problem, ",")
					got = append(got, start)
				}
				if strings.Join(got, "; ") != test.want {
					t.Errorf("got the warnings %q, want %q", got, test.want)
				}
				if strings.Count(log.String(), "level=WARN") != test.warns || strings.Count(log.String(), "level=INFO") != test.infos {
					t.Errorf("want %d WARN and %d INFO lines in:\n%s", test.warns, test.infos, &log)
				}
			})
		})
	}
}

func TestRecheckCoversEveryClusterPrimary(t *testing.T) {
	t.Parallel()
	// Like the example ACL, this user may run neither CONFIG nor most CLUSTER subcommands.
	const config = "bind 127.0.0.1\nport PORT\ndir \"DIR\"\nappendonly yes\n" +
		"user signet on >secret +ping +info +cluster|slots\n"
	nodes := redistest.StartCluster(t, redistest.ClusterConfig{Masters: 2, Config: config}).Masters
	client := open(t, redisconn.Config{Addresses: []string{nodes[0].Addr}, Cluster: true, Username: "signet", Password: "secret"})
	other := nodes[1] // not in the configuration
	run := func(args ...any) {
		t.Helper()
		if err := other.Admin.Do(t.Context(), args...).Err(); err != nil {
			t.Fatal(err)
		}
	}
	var warnings []finding.Finding
	recheck := func() (log string) {
		var text strings.Builder
		warnings = redisconn.Recheck(t.Context(), client, warnings, slog.New(slog.NewTextHandler(&text, nil)))
		return text.String()
	}

	expect.Equal(t, "the log of a safe cluster", recheck(), "")

	run("CONFIG", "SET", "maxmemory-policy", "volatile-lru", "appendonly", "no")
	expect.Equal(t, "log lines that name the unsafe node", strings.Count(recheck(), "redis "+other.Addr), 2)
	expect.Equal(t, "the log of the next round", recheck(), "")
	requireWarnings(t, warnings, "maxmemory-policy is volatile-lru", "appendonly is no")

	run("ACL", "SETUSER", "signet", "-info")
	expect.Equal(t, "the log while only the safe node responds", recheck(), "")
	requireWarnings(t, warnings, "maxmemory-policy is volatile-lru", "appendonly is no")

	stranger := open(t, redisconn.Config{Addresses: []string{nodes[0].Addr}, Cluster: true, Username: "signet", Password: "wrong"})
	requireWarnings(t, redisconn.Recheck(t.Context(), stranger, warnings, slog.New(slog.DiscardHandler)), "maxmemory-policy is volatile-lru", "appendonly is no")

	run("ACL", "SETUSER", "signet", "+info")
	run("CONFIG", "SET", "maxmemory-policy", "noeviction")
	expect.Equal(t, "log lines about the fix", strings.Count(recheck(), "now safe"), 1)
	requireWarnings(t, warnings, "appendonly is no")
}
