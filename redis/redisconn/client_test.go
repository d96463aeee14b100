package redisconn_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"signet/redis/redisconn"
	"signet/testutil"
	"signet/testutil/realtest"
	"signet/testutil/redistest"
)

func TestOpenRejectsBadTLSFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	garbage := filepath.Join(dir, "garbage.pem")
	testutil.WriteFile(t, garbage, "no certificate")
	oneAddress := []string{"127.0.0.1:1"}
	cases := map[string]struct {
		config redisconn.Config
		want   string
	}{
		"missing CA file":    {redisconn.Config{Addresses: oneAddress, TLS: &redisconn.TLS{CACert: filepath.Join(dir, "none")}}, "CA certificates"},
		"CA file is not PEM": {redisconn.Config{Addresses: oneAddress, TLS: &redisconn.TLS{CACert: garbage}}, "no certificate"},
		"cert is not PEM":    {redisconn.Config{Addresses: oneAddress, TLS: &redisconn.TLS{Cert: garbage, Key: garbage}}, "client certificate"},
	}
	for name, c := range cases {
		if _, err := redisconn.Open(c.config); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want an error about %q", name, err, c.want)
		}
	}
}

// A command to a server that accepts connections but never responds must time out, and
// must not be silently retried.
func TestUnresponsiveServer(t *testing.T) {
	t.Parallel()
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })

	accepted := make(chan net.Conn, 100)
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			accepted <- conn
		}
	}()

	client := redistest.Open(t, redisconn.Config{Addresses: []string{listener.Addr().String()}})
	if single, ok := client.(*redis.Client); !ok || single.Options().ReadTimeout != 300*time.Millisecond {
		t.Fatal("the default timeout is not 300ms")
	}

	err = client.Get(t.Context(), "x").Err()
	if netErr, ok := errors.AsType[net.Error](err); !ok || !netErr.Timeout() {
		t.Fatalf("got %v, want a timeout", err)
	}

	// With its default of three retries, go-redis would open four connections.
	if n := len(accepted); n > 2 {
		t.Errorf("opened %d connections for one command", n)
	}
}

// The server requires a client certificate and ACL credentials. A client must fail to
// connect if it lacks either or does not trust the server's certificate.
func TestTLS(t *testing.T) {
	t.Parallel()
	files := redistest.Certificates(t)
	acl := testutil.TempFile(t, "users.acl", "user default off\nuser signet on >secret ~signet:* +@all\n")
	addr := redistest.Start(t, "--port", "0", "--tls-port", "PORT", "--tls-ca-cert-file", files.CA, "--tls-cert-file", files.Cert,
		"--tls-key-file", files.Key, "--tls-auth-clients", "yes", "--aclfile", acl)
	validConfig := redisconn.Config{
		Addresses: []string{addr}, Username: "signet", Password: "secret",
		TLS: &redisconn.TLS{CACert: files.CA, Cert: files.Cert, Key: files.Key, ServerName: "redis.test"},
	}
	if err := open(t, validConfig).Ping(t.Context()).Err(); err != nil {
		t.Fatalf("Ping over TLS failed: %v", err)
	}

	misconfigurations := map[string]func(c *redisconn.Config){
		"plain TCP":             func(c *redisconn.Config) { c.TLS = nil },
		"system roots":          func(c *redisconn.Config) { c.TLS.CACert = "" },
		"no client certificate": func(c *redisconn.Config) { c.TLS.Cert, c.TLS.Key = "", "" },
		"wrong server name":     func(c *redisconn.Config) { c.TLS.ServerName = "other.test" },
		"wrong password":        func(c *redisconn.Config) { c.Password = "guess" },
		"no user":               func(c *redisconn.Config) { c.Username, c.Password = "", "" },
	}

	for name, mutate := range misconfigurations {
		c := validConfig
		tlsCopy := *validConfig.TLS
		c.TLS = &tlsCopy
		mutate(&c)
		if err := open(t, c).Ping(t.Context()).Err(); err == nil {
			t.Errorf("%s: connected, want an error", name)
		}
	}
}

// When the server switches to a certificate from another CA, the client must reject that
// certificate until the CA file is updated, and then trust it without a restart.
func TestCARotation(t *testing.T) {
	t.Parallel()
	old, next := redistest.Certificates(t), redistest.Certificates(t) // from different CAs
	file := filepath.Join(t.TempDir(), "ca.pem")
	testutil.WriteFile(t, file, testutil.ReadFile(t, old.CA))
	addr := redistest.Start(t, "--port", "0", "--tls-port", "PORT", "--tls-ca-cert-file", old.CA, "--tls-cert-file", old.Cert,
		"--tls-key-file", old.Key, "--tls-auth-clients", "no")
	client := open(t, redisconn.Config{Addresses: []string{addr}, TLS: &redisconn.TLS{CACert: file}})
	if err := client.Do(t.Context(), "CONFIG", "SET", "tls-cert-file", next.Cert, "tls-key-file", next.Key).Err(); err != nil {
		t.Fatal(err)
	}
	closeConnections(t, client)
	testutil.PollUntil(t, time.Minute, "the new certificate is rejected", func() bool {
		return strings.Contains(fmt.Sprint(client.Ping(t.Context()).Err()), "x509")
	})
	testutil.WriteFile(t, file, testutil.ReadFile(t, next.CA))
	testutil.PollUntil(t, time.Minute, "the new certificate is trusted", func() bool { return client.Ping(t.Context()).Err() == nil })
}

// closeConnections makes the server close every connection, which forces the client to
// redial.
func closeConnections(t *testing.T, client redisconn.Client) {
	t.Helper()
	_ = client.Do(t.Context(), "CLIENT", "KILL", "SKIPME", "no").Err() // fails because it kills its own connection
}

// Each new connection must authenticate with the password that ReadPassword returns, or
// with Config.Password if ReadPassword fails.
func TestPasswordRotation(t *testing.T) {
	t.Parallel()
	const configuredPassword = "one"
	const unreadableFile = "" // makes ReadPassword fail
	var password atomic.Value
	password.Store(configuredPassword)

	readPassword := func() (string, error) {
		text, _ := password.Load().(string)
		if text == unreadableFile {
			return "", errors.New("partially written")
		}
		return text, nil
	}

	addr := redistest.Start(t, "--requirepass", configuredPassword)
	client := open(t, redisconn.Config{Addresses: []string{addr}, Password: configuredPassword, ReadPassword: readPassword})

	for _, step := range []struct{ server, file string }{
		{server: "two", file: "two"},
		{server: configuredPassword, file: configuredPassword},
		{server: configuredPassword, file: unreadableFile},
	} {
		if err := client.ConfigSet(t.Context(), "requirepass", step.server).Err(); err != nil {
			t.Fatal(err)
		}
		password.Store(step.file)
		closeConnections(t, client)
		testutil.PollUntil(t, time.Minute, "a new connection succeeds with the password "+step.server, func() bool {
			return client.Ping(t.Context()).Err() == nil
		})
	}
}

// Even after many refused connections, the first command that is sent after the server
// starts must succeed.
func TestReconnectsImmediately(t *testing.T) {
	t.Parallel()
	port := testutil.FreePort(t)
	client := open(t, redisconn.Config{Addresses: []string{"127.0.0.1:" + port}})

	// A process that another test is starting may briefly inherit FreePort's listener.
	testutil.PollUntil(t, time.Minute, "the port is closed", func() bool { return errors.Is(client.Ping(t.Context()).Err(), syscall.ECONNREFUSED) })
	var callers sync.WaitGroup

	// Run 200 commands that fail. After 64 failed dials (the pool size), go-redis would
	// normally redial only once per second.
	for range 8 {
		callers.Go(func() {
			for range 25 {
				if err := client.Ping(t.Context()).Err(); !errors.Is(err, syscall.ECONNREFUSED) {
					t.Errorf("before the server started: got %v, want ECONNREFUSED", err)
				}
			}
		})
	}
	callers.Wait()

	redistest.Start(t, "--port", port)
	for range 8 {
		if err := client.Ping(t.Context()).Err(); err != nil {
			t.Errorf("after the server started: %v", err)
		}
	}
}

// A dial must outlive its caller, so that the next caller can use the connection.
func TestDialOutlivesCaller(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	dial := redisconn.DetachDial((&net.Dialer{}).DialContext, time.Minute)
	conn, err := dial(ctx, "tcp", miniredis.RunT(t).Addr())
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.Close()
}

// Everything that go-redis logs about a failed dial must go through the logger passed to
// LogTo.
func TestLogTo(t *testing.T) {
	var log testutil.LogBuffer
	redisconn.LogTo(slog.New(slog.NewJSONHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})))
	client := redisconn.NewUnreachableClient(errors.New("injected dial failure"))
	t.Cleanup(func() { _ = client.Close() })
	if err := client.Ping(t.Context()).Err(); err == nil {
		t.Fatal("Ping succeeded without a connection")
	}
	for _, want := range []string{`"level":"DEBUG"`, "injected dial failure"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("log does not contain %q:\n%s", want, log.String())
		}
	}
}

// If a host's IPv6 address is unresponsive, the client must fall back to IPv4 within the
// command timeout. The test re-executes itself in a network namespace to set that up.
func TestDeadIPv6(t *testing.T) {
	t.Parallel()
	const childEnvVar = "SIGNET_TEST_DEAD_IPV6"

	if os.Getenv(childEnvVar) == "" {
		_, err := exec.LookPath("ip")
		realtest.Need(t, err == nil && os.Geteuid() == 0, "root and ip (Debian package iproute2)")
		hosts := testutil.TempFile(t, "hosts", "127.0.0.1 localhost redis.test\n2001:db8::1 redis.test\n")
		cmd := exec.CommandContext(t.Context(), "unshare", "--net", "--mount", "sh", "-ec", `mount --bind "$1" /etc/hosts
ip link set lo up
ip -6 addr add 2001:db8::2/128 dev lo nodad
ip -6 route add 2001:db8::/64 dev lo
exec "$2" -test.run='^TestDeadIPv6$'`, "sh", hosts, os.Args[0])

		cmd.Env = append(os.Environ(), childEnvVar+"=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}

	_, port, err := net.SplitHostPort(miniredis.RunT(t).Addr())
	if err != nil {
		t.Fatal(err)
	}
	const timeout = 300 * time.Millisecond // the default command timeout

	testutil.PollUntil(t, time.Minute, "a new connection takes less than "+timeout.String(), func() bool {
		client := redistest.Open(t, redisconn.Config{Addresses: []string{"redis.test:" + port}})
		start := time.Now()
		err := client.Ping(t.Context()).Err()
		return err == nil && time.Since(start) < timeout
	})
}

// open returns a client for c. Unless c sets a timeout, it is long enough for a busy machine.
func open(t *testing.T, c redisconn.Config) redis.UniversalClient {
	t.Helper()
	c.Timeout = cmp.Or(c.Timeout, 10*time.Second)
	client, err := redisconn.Open(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := client.Close(); err != nil {
			t.Errorf("closing the client: %v", err)
		}
	})
	return client
}
