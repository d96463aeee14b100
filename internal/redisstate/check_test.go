package redisstate_test

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"

	"signet/internal/finding"
	"signet/internal/redisstate"
	"signet/testutil/polltest"
	"signet/testutil/redistest"
)

// usualCheck allows a difference between the clocks that is never reached, however busy the machine is.
var usualCheck = redisstate.CheckConfig{ClockSkew: 5 * time.Second}

// requireWarnings fails the test unless there is exactly one finding for each of the texts. The
// text must be a part of the finding's problem.
func requireWarnings(t *testing.T, got []finding.Finding, problems ...string) {
	t.Helper()
	left := slices.Clone(got)
	for _, problem := range problems {
		i := slices.IndexFunc(left, func(f finding.Finding) bool { return strings.Contains(f.Problem, problem) })
		if i < 0 {
			t.Fatalf("no warning about %q in %v", problem, got)
		}
		left = slices.Delete(left, i, i+1)
	}
	if len(left) > 0 {
		t.Fatalf("unexpected warnings: %v", left)
	}
	for _, f := range got {
		if f.Problem == "" || f.Remedy == "" || !strings.Contains(f.String(), f.Remedy) {
			t.Errorf("incomplete: %+v", f)
		}
	}
}

// TestCheckServer checks servers that were started with different settings. A server without INFO still
// tells its maxmemory-policy by CONFIG.
func TestCheckServer(t *testing.T) {
	t.Parallel()
	nobody := "127.0.0.1 " + redistest.FreePort(t) // a master that does not exist
	for name, c := range map[string]struct {
		args []string
		want []string // parts of the problems
	}{
		"good":              {[]string{"--appendonly", "yes", "--maxmemory-policy", "noeviction"}, nil},
		"Redis' defaults":   {nil, []string{"appendonly is no"}},
		"evicts keys":       {[]string{"--appendonly", "yes", "--maxmemory-policy", "allkeys-lru"}, []string{"maxmemory-policy is allkeys-lru"}},
		"never syncs":       {[]string{"--appendonly", "yes", "--appendfsync", "no"}, []string{"appendfsync is no"}},
		"is a replica":      {[]string{"--appendonly", "yes", "--replicaof", nobody}, []string{"is a slave"}},
		"CONFIG is unknown": {[]string{"--appendonly", "yes", "--rename-command", "CONFIG", ""}, nil},
		"INFO is unknown":   {[]string{"--appendonly", "yes", "--rename-command", "INFO", ""}, []string{"append-only file", "role", "version"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			addr := redistest.Start(t, c.args...)
			client := open(t, redisstate.Config{Addresses: []string{addr}})
			requireWarnings(t, redisstate.CheckServer(t.Context(), client, usualCheck), c.want...)
		})
	}
}

// TestCheckServerClock checks a server whose clock is ahead of ours, or behind. Only a difference of more
// than the allowed 5 s may give a warning.
func TestCheckServerClock(t *testing.T) {
	t.Parallel()
	serverTime := time.UnixMilli(1_800_000_000_000)
	server := miniredis.RunT(t)
	server.SetTime(serverTime)
	client := open(t, redisstate.Config{Addresses: []string{server.Addr()}})
	for name, c := range map[string]struct {
		ahead time.Duration // negative = the server's clock is behind
		want  string        // "" = no warning
	}{
		"equal":                  {ahead: 0},
		"ahead, but allowed":     {ahead: 5 * time.Second},
		"behind, but allowed":    {ahead: -5 * time.Second},
		"a little too far ahead": {ahead: 5001 * time.Millisecond, want: "redis' clock is 5.001s ahead of this machine's, more than clock_skew 5s"},
		"far behind":             {ahead: -time.Hour, want: "redis' clock is 1h0m0s behind this machine's, more than clock_skew 5s"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ourClock := func() time.Time { return serverTime.Add(-c.ahead) }
			check := redisstate.CheckConfig{ClockSkew: 5 * time.Second, Now: ourClock}
			want := []string{"maxmemory-policy", "append-only file", "role", "version"} // miniredis does not tell them
			if c.want != "" {
				want = append(want, c.want)
			}
			requireWarnings(t, redisstate.CheckServer(t.Context(), client, check), want...)
		})
	}
}

func TestCheckServerThatIsDown(t *testing.T) {
	t.Parallel()
	client := open(t, redisstate.Config{Addresses: []string{"127.0.0.1:" + redistest.FreePort(t)}})
	requireWarnings(t, redisstate.CheckServer(t.Context(), client, usualCheck), "does not answer")
}

// TestCertificateRemedy connects to a server whose certificate does not fit. The remedy must name the setting
// to change. It depends on who has named the server: the configuration, or a Sentinel.
func TestCertificateRemedy(t *testing.T) {
	t.Parallel()
	files := redistest.Certificates(t)
	pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(nil) // no Redis: the TLS handshake fails before the first command
	// The server listens on 127.0.0.1, which the certificate contains. So it gets another listener.
	_ = server.Listener.Close()
	const notInCertificate = "127.0.0.2"
	server.Listener, err = (&net.ListenConfig{}).Listen(t.Context(), "tcp", notInCertificate+":0")
	if err != nil {
		t.Fatal(err)
	}
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}
	server.StartTLS()
	t.Cleanup(server.Close)
	addr := server.Listener.Addr().String()
	for name, c := range map[string]struct {
		tls        redisstate.TLS
		configured string // the address in the configuration
		want       string // a part of the remedy
	}{
		"the configuration has the address": {redisstate.TLS{CACert: files.CA}, addr, "redis.addresses"},
		"the configuration has the name":    {redisstate.TLS{CACert: files.CA, ServerName: "other.test"}, addr, "redis.tls.server_name"},
		"a sentinel named the address":      {redisstate.TLS{CACert: files.CA}, "sentinel.test:26379", "sentinel announce-hostnames yes"},
		"another authority":                 {redisstate.TLS{CACert: redistest.Certificates(t).CA, ServerName: "redis.test"}, addr, "redis.tls.ca_cert"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			client := open(t, redisstate.Config{Addresses: []string{addr}, TLS: &c.tls, Timeout: time.Minute})
			check := usualCheck
			check.Addresses = []string{c.configured}
			found := redisstate.CheckServer(t.Context(), client, check)
			requireWarnings(t, found, "does not answer")
			if !strings.Contains(found[0].Remedy, c.want) {
				t.Errorf("%s; the remedy lacks %q", found[0], c.want)
			}
		})
	}
}

// TestCluster checks a cluster of one node, first as a single server and then as a cluster. As a single
// server it must give a warning that it is part of a cluster. As a cluster, the findings must name the node.
func TestCluster(t *testing.T) {
	t.Parallel()
	addr := redistest.Start(t, "--port", "PORT", "--cluster-enabled", "yes", "--cluster-announce-ip", "127.0.0.1",
		"--cluster-port", redistest.FreePort(t), "--cluster-require-full-coverage", "no", "--maxmemory-policy", "volatile-ttl", "--appendonly", "yes")
	single := open(t, redisstate.Config{Addresses: []string{addr}})
	if err := single.Do(t.Context(), "CLUSTER", "ADDSLOTSRANGE", "0", "16383").Err(); err != nil {
		t.Fatal(err)
	}
	polltest.Until(t, time.Minute, "the cluster is up", func() bool {
		return strings.Contains(single.ClusterInfo(t.Context()).Val(), "cluster_state:ok")
	})
	found := redisstate.CheckServer(t.Context(), single, usualCheck)
	requireWarnings(t, found, "maxmemory-policy is volatile-ttl", "one node of a cluster")
	if remedy := found[len(found)-1].Remedy; remedy != "set redis.cluster: true" {
		t.Errorf("the remedy is %q", remedy)
	}
	cluster := open(t, redisstate.Config{Addresses: []string{addr}, Cluster: true})
	found = redisstate.CheckServer(t.Context(), cluster, usualCheck)
	requireWarnings(t, found, "maxmemory-policy is volatile-ttl")
	if found[0].Where != "redis "+addr {
		t.Errorf("the warning is about %q, want redis %s", found[0].Where, addr)
	}
}

// TestCheckReplicas checks a master with one replica. There must be a warning only if revocations need two.
func TestCheckReplicas(t *testing.T) {
	t.Parallel()
	primary := redistest.Start(t, "--appendonly", "yes", "--repl-diskless-sync-delay", "0")
	redistest.Start(t, "--replicaof", strings.Replace(primary, ":", " ", 1))
	client := open(t, redisstate.Config{Addresses: []string{primary}})
	polltest.Until(t, time.Minute, "the replica is connected", func() bool {
		return strings.Contains(client.Info(t.Context(), "replication").Val(), "state=online")
	})
	for replicasAck, want := range map[int][]string{0: nil, 1: nil, 2: {"has 1 connected replicas"}} {
		c := usualCheck
		c.ReplicasAck = replicasAck
		requireWarnings(t, redisstate.CheckServer(t.Context(), client, c), want...)
	}

	// A server without INFO does not tell how many replicas it has.
	withoutInfo := redistest.Start(t, "--appendonly", "yes", "--rename-command", "INFO", "")
	c := usualCheck
	c.ReplicasAck = 1
	found := redisstate.CheckServer(t.Context(), open(t, redisstate.Config{Addresses: []string{withoutInfo}}), c)
	requireWarnings(t, found, "append-only file", "role", "version", "how many replicas")
}

// startSentinel starts a Sentinel that watches a master under the name main. A failover needs the votes of
// quorum Sentinels. configuration has more lines for its file.
func startSentinel(t *testing.T, masterPort string, quorum int, configuration string) redisstate.Config {
	t.Helper()
	text := fmt.Sprintf("bind 127.0.0.1\nport PORT\ndir DIR\nsentinel monitor main 127.0.0.1 %s %d\n%s", masterPort, quorum, configuration)
	sentinel := redistest.StartConfigured(t, text, "--sentinel")
	return redisstate.Config{Addresses: []string{sentinel.Addr}, MasterName: "main"}
}

// TestCheckSentinels checks single Sentinels with different faults. Each of them also lacks the two others
// that it needs for a majority.
func TestCheckSentinels(t *testing.T) {
	t.Parallel()
	_, masterPort, _ := strings.Cut(redistest.Start(t), ":")

	good := startSentinel(t, masterPort, 1, "")
	requireWarnings(t, redisstate.CheckSentinels(t.Context(), good), "1 sentinels know")

	withoutQuorum := startSentinel(t, masterPort, 2, "")
	requireWarnings(t, redisstate.CheckSentinels(t.Context(), withoutQuorum), "1 sentinels know", "no quorum")

	unknownMaster := good
	unknownMaster.MasterName = "other"
	requireWarnings(t, redisstate.CheckSentinels(t.Context(), unknownMaster), "does not say where other is")

	const fewRights = "user signet-sentinel on >secret allchannels +@all -sentinel|sentinels -sentinel|ckquorum\n"
	restricted := startSentinel(t, masterPort, 1, fewRights)
	restricted.SentinelUsername = "signet-sentinel"
	restricted.SentinelPassword = "secret"
	requireWarnings(t, redisstate.CheckSentinels(t.Context(), restricted), "which others", "whether there is a quorum")
	restricted.SentinelPassword = "guess"
	requireWarnings(t, redisstate.CheckSentinels(t.Context(), restricted), "does not say where main is")

	down := redisstate.Config{Addresses: []string{"127.0.0.1:" + redistest.FreePort(t)}, MasterName: "main"}
	found := redisstate.CheckSentinels(t.Context(), down)
	requireWarnings(t, found, "does not say where main is")
	if found[0].Where != "redis "+down.Addresses[0] {
		t.Errorf("the warning is about %q, want redis %s", found[0].Where, down.Addresses[0])
	}

	withoutAuthorities := down
	withoutAuthorities.TLS = &redisstate.TLS{CACert: "/nowhere"}
	requireWarnings(t, redisstate.CheckSentinels(t.Context(), withoutAuthorities), "nowhere")
}

// TestCheckClusterState checks a cluster of one node that serves all slots, and again after it has lost 101
// of them. Depending on cluster-require-full-coverage it then serves no keys at all, or only those in the
// other slots.
func TestCheckClusterState(t *testing.T) {
	t.Parallel()
	for coverage, c := range map[string]struct{ complete, incomplete []string }{
		"yes": {
			complete:   []string{"full-coverage is yes"},
			incomplete: []string{"full-coverage is yes", "cluster_state is fail"},
		},
		"no": {
			complete:   nil,
			incomplete: []string{"16283 of 16384 slots"},
		},
	} {
		addr := redistest.Start(t, "--port", "PORT", "--cluster-enabled", "yes", "--cluster-announce-ip", "127.0.0.1",
			"--cluster-port", redistest.FreePort(t), "--cluster-require-full-coverage", coverage, "--appendonly", "yes")
		node := open(t, redisstate.Config{Addresses: []string{addr}})
		do := func(args ...any) {
			t.Helper()
			if err := node.Do(t.Context(), args...).Err(); err != nil {
				t.Fatal(err)
			}
		}
		untilInfoHas := func(text string) {
			t.Helper()
			polltest.Until(t, time.Minute, text, func() bool {
				return strings.Contains(node.ClusterInfo(t.Context()).Val(), text)
			})
		}
		do("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
		untilInfoHas("cluster_state:ok")
		cluster := open(t, redisstate.Config{Addresses: []string{addr}, Cluster: true})
		requireWarnings(t, redisstate.CheckServer(t.Context(), cluster, usualCheck), c.complete...)

		do("CLUSTER", "DELSLOTSRANGE", 0, 100) // 101 of 16384 slots, so 16283 are left
		if coverage == "yes" {
			untilInfoHas("cluster_state:fail")
		}
		untilInfoHas("cluster_slots_ok:16283")
		requireWarnings(t, redisstate.CheckServer(t.Context(), cluster, usualCheck), c.incomplete...)

		// Without CLUSTER INFO the missing slots are unknown. Only the setting is known, from CONFIG.
		do("ACL", "SETUSER", "default", "-cluster|info")
		requireWarnings(t, redisstate.CheckServer(t.Context(), cluster, usualCheck), append(c.complete, "state of the cluster")...)
	}
}
