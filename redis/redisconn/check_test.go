package redisconn_test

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
	"github.com/alicebob/miniredis/v2/server"

	"signet/internal/finding"
	"signet/redis/redisconn"
	"signet/testutil"
	"signet/testutil/realtest"
	"signet/testutil/redistest"
)

// defaultCheck allows enough clock skew for the tests to pass on a busy machine.
var defaultCheck = redisconn.CheckConfig{ClockSkew: 5 * time.Second}

// requireWarnings fails the test unless got has exactly one finding for each substring in
// problems.
func requireWarnings(t *testing.T, got []finding.Finding, problems ...string) {
	t.Helper()
	unmatched := slices.Clone(got)
	for _, problem := range problems {
		i := slices.IndexFunc(unmatched, func(f finding.Finding) bool { return strings.Contains(f.Problem, problem) })
		if i < 0 {
			t.Fatalf("no warning about %q in %v", problem, got)
		}
		unmatched = slices.Delete(unmatched, i, i+1)
	}
	if len(unmatched) > 0 {
		t.Fatalf("unexpected warnings: %v", unmatched)
	}
	for _, f := range got {
		if f.Problem == "" {
			t.Errorf("finding %q has no Problem", f.String())
		}
		if f.Remedy == "" {
			t.Errorf("finding %q has no Remedy", f.String())
		}
		if !strings.Contains(f.String(), f.Remedy) {
			t.Errorf("finding %q omits its remedy %q", f.String(), f.Remedy)
		}
	}
}

// The "INFO disabled" case expects no warning about maxmemory-policy, because the server
// still reports that setting through CONFIG.
func TestCheckServer(t *testing.T) {
	t.Parallel()
	missingMaster := "127.0.0.1 " + testutil.FreePort(t) // nothing listens on this port
	for name, c := range map[string]struct {
		args []string
		want []string // substrings of the expected problems
	}{
		"recommended settings": {[]string{"--appendonly", "yes", "--maxmemory-policy", "noeviction"}, nil},
		"Redis defaults":       {nil, []string{"appendonly is no"}},
		"evicts keys":          {[]string{"--appendonly", "yes", "--maxmemory-policy", "allkeys-lru"}, []string{"maxmemory-policy is allkeys-lru"}},
		"never syncs":          {[]string{"--appendonly", "yes", "--appendfsync", "no"}, []string{"appendfsync is no"}},
		"server is a replica":  {[]string{"--appendonly", "yes", "--replicaof", missingMaster}, []string{"is not the master"}},
		"CONFIG disabled":      {[]string{"--appendonly", "yes", "--rename-command", "CONFIG", ""}, nil},
		"INFO disabled":        {[]string{"--appendonly", "yes", "--rename-command", "INFO", ""}, []string{"append-only file", "role", "version"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			addr := redistest.Start(t, c.args...)
			client := open(t, redisconn.Config{Addresses: []string{addr}})
			requireWarnings(t, redisconn.CheckServer(t.Context(), client, defaultCheck), c.want...)
		})
	}
}

func TestUnwrittenAppendOnlyFileDoesNotCount(t *testing.T) {
	t.Parallel()
	// The delay keeps Redis from writing its one key while the test runs.
	client := open(t, redisconn.Config{Addresses: []string{redistest.Start(t, "--rdb-key-save-delay", "600000000")}})
	for _, command := range [][]any{{"SET", "key", "value"}, {"CONFIG", "SET", "appendonly", "yes"}} {
		if err := client.Do(t.Context(), command...).Err(); err != nil {
			t.Fatal(err)
		}
	}
	defer client.ConfigSet(t.Context(), "appendonly", "no") // stops the child that writes the file

	requireWarnings(t, redisconn.CheckServer(t.Context(), client, defaultCheck), "still writing its append-only file")
}

// CheckServer must warn only if the clocks differ by more than the 5s tolerance, in either
// direction.
func TestCheckServerClock(t *testing.T) {
	t.Parallel()
	serverTime := time.UnixMilli(1_800_000_000_000)
	server := miniredis.RunT(t)
	server.SetTime(serverTime)
	client := open(t, redisconn.Config{Addresses: []string{server.Addr()}})

	for name, c := range map[string]struct {
		ahead time.Duration // negative if the server's clock is behind
		want  string        // empty for no warning
	}{
		"equal":                   {ahead: 0},
		"ahead within tolerance":  {ahead: 5 * time.Second},
		"behind within tolerance": {ahead: -5 * time.Second},
		"slightly too far ahead":  {ahead: 5001 * time.Millisecond, want: "the Redis clock is 5.001s ahead of this host's, which exceeds clock_skew (5s)"},
		"far behind":              {ahead: -time.Hour, want: "the Redis clock is 1h0m0s behind this host's, which exceeds clock_skew (5s)"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			localClock := func() time.Time { return serverTime.Add(-c.ahead) }
			check := redisconn.CheckConfig{ClockSkew: 5 * time.Second, Now: localClock}
			want := []string{"maxmemory-policy", "append-only file", "role", "version"} // miniredis does not report these
			if c.want != "" {
				want = append(want, c.want)
			}
			requireWarnings(t, redisconn.CheckServer(t.Context(), client, check), want...)
		})
	}
}

func TestCheckServerUnreachable(t *testing.T) {
	t.Parallel()
	client := open(t, redisconn.Config{Addresses: []string{"127.0.0.1:" + testutil.FreePort(t)}})
	requireWarnings(t, redisconn.CheckServer(t.Context(), client, defaultCheck), "is unreachable")
}

// When the server's certificate fails verification, the suggested remedy must name the
// setting to change. That setting depends on whether the server's address was configured or
// came from a Sentinel.
func TestCertificateRemedy(t *testing.T) {
	realtest.NeedLinux(t, "the address 127.0.0.2")
	t.Parallel()
	files := redistest.Certificates(t)
	pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(nil) // need not be Redis, since the handshake fails

	// The certificate covers the default address, 127.0.0.1, so listen elsewhere.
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
		tls        redisconn.TLS
		configured string // from redis.addresses
		want       string // substring of the remedy
	}{
		"configured address":      {redisconn.TLS{CACert: files.CA}, addr, "redis.addresses"},
		"configured server name":  {redisconn.TLS{CACert: files.CA, ServerName: "other.test"}, addr, "redis.tls.server_name"},
		"address from a Sentinel": {redisconn.TLS{CACert: files.CA}, "sentinel.test:26379", "sentinel announce-hostnames yes"},
		"unknown CA":              {redisconn.TLS{CACert: redistest.Certificates(t).CA, ServerName: "redis.test"}, addr, "redis.tls.ca_cert"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			client := open(t, redisconn.Config{Addresses: []string{addr}, TLS: &c.tls, Timeout: time.Minute})
			check := defaultCheck
			check.Addresses = []string{c.configured}
			findings := redisconn.CheckServer(t.Context(), client, check)

			requireWarnings(t, findings, "is unreachable")
			if !strings.Contains(findings[0].Remedy, c.want) {
				t.Errorf("got %s, want a remedy containing %q", findings[0], c.want)
			}
		})
	}
}

// CheckServer must warn if a standalone client is connected to a cluster node. In cluster
// mode, each finding must name the node that it applies to.
func TestCluster(t *testing.T) {
	t.Parallel()
	addr := redistest.Start(t, "--port", "PORT", "--cluster-enabled", "yes", "--cluster-announce-ip", "127.0.0.1",
		"--cluster-port", testutil.FreePort(t), "--cluster-require-full-coverage", "no", "--maxmemory-policy", "volatile-ttl", "--appendonly", "yes")
	standalone := open(t, redisconn.Config{Addresses: []string{addr}})
	if err := standalone.Do(t.Context(), "CLUSTER", "ADDSLOTSRANGE", "0", "16383").Err(); err != nil {
		t.Fatal(err)
	}
	testutil.PollUntil(t, time.Minute, "the cluster is up", func() bool {
		return strings.Contains(standalone.ClusterInfo(t.Context()).Val(), "cluster_state:ok")
	})
	findings := redisconn.CheckServer(t.Context(), standalone, defaultCheck)
	requireWarnings(t, findings, "maxmemory-policy is volatile-ttl", "is a cluster node")
	if remedy := findings[len(findings)-1].Remedy; remedy != "set redis.cluster: true" {
		t.Errorf("unexpected remedy %q", remedy)
	}
	cluster := open(t, redisconn.Config{Addresses: []string{addr}, Cluster: true})
	findings = redisconn.CheckServer(t.Context(), cluster, defaultCheck)
	requireWarnings(t, findings, "maxmemory-policy is volatile-ttl")
	if findings[0].Where != "redis "+addr {
		t.Errorf("got a warning about %q, want redis %s", findings[0].Where, addr)
	}
}

// startSentinel starts a Sentinel that monitors a master named "main". The text in
// extraConfig is appended to the Sentinel's configuration file.
func startSentinel(t *testing.T, masterPort string, quorum int, extraConfig string) redisconn.Config {
	t.Helper()
	text := fmt.Sprintf("bind 127.0.0.1\nport PORT\ndir DIR\nsentinel monitor main 127.0.0.1 %s %d\n%s", masterPort, quorum, extraConfig)
	sentinel := redistest.StartConfigured(t, text, "--sentinel")
	return redisconn.Config{Addresses: []string{sentinel.Addr}, MasterName: "main"}
}

// Each Sentinel in this test runs without peers, so every check that can count the
// Sentinels warns that there are too few.
func TestCheckSentinels(t *testing.T) {
	t.Parallel()
	_, masterPort, _ := strings.Cut(redistest.Start(t), ":")

	validConfig := startSentinel(t, masterPort, 1, "")
	requireWarnings(t, redisconn.CheckSentinels(t.Context(), validConfig), "only 1 Sentinel;")

	withoutQuorum := startSentinel(t, masterPort, 2, "")
	requireWarnings(t, redisconn.CheckSentinels(t.Context(), withoutQuorum), "only 1 Sentinel;", "no quorum")

	unknownMaster := validConfig
	unknownMaster.MasterName = "other"
	requireWarnings(t, redisconn.CheckSentinels(t.Context(), unknownMaster), "cannot get the address of master other")

	const restrictedUser = "user signet-sentinel on >secret allchannels +@all -sentinel|sentinels -sentinel|ckquorum\n"
	restricted := startSentinel(t, masterPort, 1, restrictedUser)
	restricted.SentinelUsername = "signet-sentinel"
	restricted.SentinelPassword = "secret"
	requireWarnings(t, redisconn.CheckSentinels(t.Context(), restricted), "its peers", "whether there is a quorum")
	restricted.SentinelPassword = "guess"
	requireWarnings(t, redisconn.CheckSentinels(t.Context(), restricted), "cannot get the address of master main")

	down := redisconn.Config{Addresses: []string{"127.0.0.1:" + testutil.FreePort(t)}, MasterName: "main"}
	findings := redisconn.CheckSentinels(t.Context(), down)
	requireWarnings(t, findings, "cannot get the address of master main")
	if findings[0].Where != "redis "+down.Addresses[0] {
		t.Errorf("got a warning about %q, want redis %s", findings[0].Where, down.Addresses[0])
	}

	missingCA := down
	missingCA.TLS = &redisconn.TLS{CACert: "/nowhere"}
	requireWarnings(t, redisconn.CheckSentinels(t.Context(), missingCA), "nowhere")
}

// The test removes 101 slots from a one-node cluster. Depending on
// cluster-require-full-coverage, the cluster then either stops serving altogether or serves
// only the remaining slots.
func TestCheckClusterState(t *testing.T) {
	t.Parallel()
	for coverage, c := range map[string]struct{ wantWithAllSlots, wantWithMissingSlots []string }{
		"yes": {
			wantWithAllSlots:     []string{"full-coverage is yes"},
			wantWithMissingSlots: []string{"full-coverage is yes", "cluster_state is fail"},
		},
		"no": {
			wantWithAllSlots:     nil,
			wantWithMissingSlots: []string{"16283 of 16384 slots"},
		},
	} {
		addr := redistest.Start(t, "--port", "PORT", "--cluster-enabled", "yes", "--cluster-announce-ip", "127.0.0.1",
			"--cluster-port", testutil.FreePort(t), "--cluster-require-full-coverage", coverage, "--appendonly", "yes")
		node := open(t, redisconn.Config{Addresses: []string{addr}})
		do := func(args ...any) {
			t.Helper()
			if err := node.Do(t.Context(), args...).Err(); err != nil {
				t.Fatal(err)
			}
		}
		waitForInfo := func(text string) {
			t.Helper()
			testutil.PollUntil(t, time.Minute, text, func() bool {
				return strings.Contains(node.ClusterInfo(t.Context()).Val(), text)
			})
		}
		do("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
		waitForInfo("cluster_state:ok")
		cluster := open(t, redisconn.Config{Addresses: []string{addr}, Cluster: true})
		requireWarnings(t, redisconn.CheckServer(t.Context(), cluster, defaultCheck), c.wantWithAllSlots...)

		do("CLUSTER", "DELSLOTSRANGE", 0, 100) // leaves 16283 of 16384
		if coverage == "yes" {
			waitForInfo("cluster_state:fail")
		}
		waitForInfo("cluster_slots_ok:16283")
		requireWarnings(t, redisconn.CheckServer(t.Context(), cluster, defaultCheck), c.wantWithMissingSlots...)

		// When CLUSTER INFO is denied, the cluster's state is unknown, but the coverage
		// setting can still be read through CONFIG.
		do("ACL", "SETUSER", "default", "-cluster|info")
		requireWarnings(t, redisconn.CheckServer(t.Context(), cluster, defaultCheck), append(c.wantWithAllSlots, "state of the cluster")...)
	}
}

func TestTLSToPlaintextServer(t *testing.T) {
	t.Parallel()
	client := open(t, redisconn.Config{Addresses: []string{redistest.StartProcess(t).Addr}, TLS: &redisconn.TLS{}, Timeout: 300 * time.Millisecond})
	testutil.PollUntil(t, 30*time.Second, "the check and the status name TLS as the cause", func() bool {
		found := redisconn.CheckServer(t.Context(), client, redisconn.CheckConfig{})
		return strings.Contains(found[0].Remedy, "remove redis.tls") && strings.Contains(redisconn.DescribeFault(client.Ping(t.Context()).Err()), "may not use TLS")
	})
}

func TestCheckServerVersion(t *testing.T) {
	t.Parallel()
	for version, want := range map[string][]string{"5.9.0": {"sessions will fail"}, "6.0.14": {"sessions will fail"}, "6.2.0": nil, "10.0.0": nil} {
		fake := miniredis.RunT(t)
		fake.Server().SetPreHook(func(c *server.Peer, command string, _ ...string) bool {
			if command == "INFO" {
				c.WriteBulk("role:master\naof_enabled:1\nmaxmemory_policy:noeviction\nredis_version:" + version)
			}
			return command == "INFO"
		})
		requireWarnings(t, redisconn.CheckServer(t.Context(), open(t, redisconn.Config{Addresses: []string{fake.Addr()}}), defaultCheck), want...)
	}
}
