package redisconn_test

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/redis/redisconn"
	"signet/testutil"
	"signet/testutil/redistest"
)

// A testSentinel is a real Sentinel that monitors a primary named "main". It never fails
// over by itself, because it has no quorum.
type testSentinel struct {
	*redistest.Process

	admin redis.UniversalClient
}

// newTestSentinel starts a Sentinel whose user "signet" can run queries and has the given
// additional ACL rules.
func newTestSentinel(t *testing.T, primary *redistest.Process, rules string) *testSentinel {
	t.Helper()
	text := fmt.Sprintf("bind 127.0.0.1\nport PORT\ndir DIR\nsentinel monitor main 127.0.0.1 %s 9\n"+
		"user signet on >secret resetchannels -@all +sentinel|get-master-addr-by-name +sentinel|sentinels %s\n", primary.Port, rules)
	p := redistest.StartConfigured(t, text, "--sentinel")
	return &testSentinel{Process: p, admin: open(t, redisconn.Config{Addresses: []string{p.Addr}, Timeout: time.Minute})}
}

const maySubscribe = "+subscribe &+switch-master"

func (s *testSentinel) config(log *testutil.LogBuffer) redisconn.Config {
	return redisconn.Config{
		Addresses: []string{s.Addr}, MasterName: "main", SentinelUsername: "signet", SentinelPassword: "secret",
		Timeout: time.Minute, Logger: slog.New(slog.NewTextHandler(log, nil)),
	}
}

// announce makes the Sentinel switch to primary, by telling it what a peer would after a
// failover.
func (s *testSentinel) announce(t *testing.T, primary *redistest.Process) {
	t.Helper()
	// The fields are the peer's address, ID and epoch, then the primary's name, address and
	// epoch.
	hello := fmt.Sprintf("127.0.0.1,%s,%s,1,main,127.0.0.1,%s,1", testutil.FreePort(t), strings.Repeat("a", 40), primary.Port)
	if err := s.admin.Publish(t.Context(), "__sentinel__:hello", hello).Err(); err != nil {
		t.Fatal(err)
	}
}

// waitForClient waits until the Sentinel's CLIENT LIST contains text or, if want is false,
// no longer does.
func (s *testSentinel) waitForClient(t *testing.T, text string, want bool) {
	t.Helper()
	testutil.PollUntil(t, time.Minute, fmt.Sprintf("a client with %q exists: %t", text, want), func() bool {
		list, err := s.admin.ClientList(t.Context()).Result()
		return err == nil && strings.Contains(list, text) == want
	})
}

// waitForPrimary waits until client sends both single commands and pipelines, which have a
// separate pool, to primary.
func waitForPrimary(t *testing.T, client redis.UniversalClient, primary *redistest.Process) {
	t.Helper()
	testutil.PollUntil(t, time.Minute, "the client uses "+primary.Addr, func() bool {
		pipe := client.Pipeline()
		pipelined := pipe.Info(t.Context(), "server")
		_, _ = pipe.Exec(t.Context())
		port := "tcp_port:" + primary.Port
		return strings.Contains(client.Info(t.Context(), "server").Val(), port) && strings.Contains(pipelined.Val(), port)
	})
}

// startPrimaries starts two servers that Sentinels can neither demote nor disconnect from
// their clients, so a client leaves one only if it has learned of the failover.
func startPrimaries(t *testing.T) (old, next *redistest.Process) {
	t.Helper()
	args := []string{"--user", "default", "on", "nopass", "~*", "&*", "+@all", "-slaveof", "-replicaof", "-client|kill"}
	return redistest.StartProcess(t, args...), redistest.StartProcess(t, args...)
}

// The announcement alone must move the client, with no help from polling.
func TestFailoverIsAnnounced(t *testing.T) {
	t.Parallel()
	old, next := startPrimaries(t)
	sentinel := newTestSentinel(t, old, maySubscribe)
	var log testutil.LogBuffer
	config := sentinel.config(&log)
	config.SetPollInterval(time.Hour)
	client := open(t, config)
	waitForPrimary(t, client, old)
	sentinel.waitForClient(t, " sub=1 ", true)
	sentinel.announce(t, next)
	waitForPrimary(t, client, next)
	if got := log.String(); strings.Contains(got, "WARN") || !strings.Contains(got, `"Redis primary changed" from=`+old.Addr+" to="+next.Addr) {
		t.Errorf("want a message about the new primary and no warning, got:\n%s", got)
	}
}

// If the subscription is denied, the client must warn, and detect a failover by polling.
func TestDeniedSubscription(t *testing.T) {
	t.Parallel()
	for name, rules := range map[string]string{"channel": "+subscribe", "command": "&+switch-master"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old, next := startPrimaries(t)
			sentinel := newTestSentinel(t, old, rules)
			var log testutil.LogBuffer
			config := sentinel.config(&log)
			config.SetPollInterval(20 * time.Millisecond)
			client := open(t, config)
			waitForPrimary(t, client, old)
			const warning = `level=WARN msg="Sentinel denied the subscription`
			testutil.PollUntil(t, time.Minute, "the denial is logged", func() bool { return strings.Contains(log.String(), warning) }, &log)
			sentinel.announce(t, next)
			waitForPrimary(t, client, next)
			if got := log.String(); strings.Count(got, warning) != 1 || !strings.Contains(got, "NOPERM") {
				t.Errorf("want one warning that quotes the denial, got:\n%s", got)
			}
		})
	}
}

// When its Sentinel hangs, the client must move to another, even to a Sentinel that is not
// configured, and without needing a new connection to the primary.
func TestUnresponsiveSentinel(t *testing.T) {
	t.Parallel()
	old, next := startPrimaries(t)
	first, second := newTestSentinel(t, old, maySubscribe), newTestSentinel(t, old, maySubscribe)
	testutil.PollUntil(t, time.Minute, "the first Sentinel discovers the second", func() bool {
		peers, _ := first.admin.Do(t.Context(), "SENTINEL", "SENTINELS", "main").Slice()
		return len(peers) == 1
	})
	config := first.config(&testutil.LogBuffer{})
	config.Timeout = 2 * time.Second
	config.SetPollInterval(20 * time.Millisecond)
	client := open(t, config)
	waitForPrimary(t, client, old)
	first.Suspend(t)
	second.waitForClient(t, " sub=1 ", true)
	second.announce(t, next)
	// Without connections, the client leaves the second Sentinel, and must find it again.
	second.waitForClient(t, " user=signet ", false)
	waitForPrimary(t, client, next)
}

// A Sentinel that missed a failover must be outvoted, however quickly it responds.
func TestStaleSentinelIsOutvoted(t *testing.T) {
	t.Parallel()
	old, next := startPrimaries(t)
	config := newTestSentinel(t, old, maySubscribe).config(&testutil.LogBuffer{})
	for range 2 {
		config.Addresses = append(config.Addresses, newTestSentinel(t, next, maySubscribe).Addr)
	}
	for range 30 { // the order of the responses varies
		info, err := open(t, config).Info(t.Context(), "server").Result()
		if err != nil || !strings.Contains(info, "tcp_port:"+next.Port) {
			t.Fatalf("the client did not connect to %s: got error %v and INFO\n%s", next.Addr, err, info)
		}
	}
}

func TestCloseDisconnectsFromSentinel(t *testing.T) {
	t.Parallel()
	primary := redistest.StartProcess(t)
	sentinel := newTestSentinel(t, primary, maySubscribe)
	config := sentinel.config(&testutil.LogBuffer{})
	config.SetPollInterval(20 * time.Millisecond)
	client := redistest.Open(t, config)
	waitForPrimary(t, client, primary)
	sentinel.waitForClient(t, " sub=1 ", true)
	if err := client.Close(); err != nil {
		t.Fatal(err)
	}
	sentinel.waitForClient(t, " user=signet ", false)
}

// A failure to locate the primary must name its cause, and must not look like a missing key.
func TestSentinelErrors(t *testing.T) {
	t.Parallel()
	sentinel := newTestSentinel(t, redistest.StartProcess(t), maySubscribe)
	for want, misconfigure := range map[string]func(*redisconn.Config){
		`does not monitor a primary named "other"`: func(c *redisconn.Config) { c.MasterName = "other" },
		"WRONGPASS":          func(c *redisconn.Config) { c.SentinelPassword = "guess" },
		"connection refused": func(c *redisconn.Config) { c.Addresses = []string{"127.0.0.1:" + testutil.FreePort(t)} },
	} {
		config := sentinel.config(&testutil.LogBuffer{})
		misconfigure(&config)
		err := open(t, config).Get(t.Context(), "x").Err()
		if !strings.Contains(fmt.Sprint(err), want) || errors.Is(err, redis.Nil) {
			t.Errorf("got %v, want an error about %q that is not redis.Nil", err, want)
		}
	}
}
