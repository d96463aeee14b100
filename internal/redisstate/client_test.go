package redisstate_test

import (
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

	"signet/internal/redisstate"
	"signet/testutil/filetest"
	"signet/testutil/logtest"
	"signet/testutil/polltest"
	"signet/testutil/realtest"
	"signet/testutil/redistest"
)

// TestOpenRefuses opens clients with one unusable file each.
func TestOpenRefuses(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	garbage := filepath.Join(dir, "garbage.pem")
	filetest.Write(t, garbage, "no certificate")
	oneAddress := []string{"127.0.0.1:1"}
	cases := map[string]struct {
		config redisstate.Config
		want   string
	}{
		"no CA file":        {redisstate.Config{Addresses: oneAddress, TLS: &redisstate.TLS{CACert: filepath.Join(dir, "none")}}, "authorities"},
		"no CA in the file": {redisstate.Config{Addresses: oneAddress, TLS: &redisstate.TLS{CACert: garbage}}, "no certificate"},
		"cert is not PEM":   {redisstate.Config{Addresses: oneAddress, TLS: &redisstate.TLS{Cert: garbage, Key: garbage}}, "client certificate"},
	}
	for name, c := range cases {
		if _, err := redisstate.Open(c.config); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want an error about %q", name, err, c.want)
		}
	}
}

// TestSilentServer sends a command to a server that accepts connections and never answers. The command must
// fail in time, and must not be sent again without the caller's knowledge.
func TestSilentServer(t *testing.T) {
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
	client := open(t, redisstate.Config{Addresses: []string{listener.Addr().String()}})
	began := time.Now()
	if err := client.Get(t.Context(), "x").Err(); err == nil {
		t.Fatal("a silent server gave an answer")
	}
	if took := time.Since(began); took > 2*time.Second {
		t.Errorf("it took %v to give up", took)
	}
	// With its default of three retries, go-redis would open four connections.
	if n := len(accepted); n > 2 {
		t.Errorf("%d connections for one command", n)
	}
}

// TestTLS connects to a server that demands client certificates and an ACL user. A client that lacks one of
// them, or does not trust the server, must get an error.
func TestTLS(t *testing.T) {
	t.Parallel()
	files := redistest.Certificates(t)
	acl := filetest.New(t, "users.acl", "user default off\nuser signet on >secret ~signet:* +@all\n")
	addr := redistest.Start(t, "--port", "0", "--tls-port", "PORT", "--tls-ca-cert-file", files.CA, "--tls-cert-file", files.Cert,
		"--tls-key-file", files.Key, "--tls-auth-clients", "yes", "--aclfile", acl)
	good := redisstate.Config{
		Addresses: []string{addr}, Username: "signet", Password: "secret",
		TLS: &redisstate.TLS{CACert: files.CA, Cert: files.Cert, Key: files.Key, ServerName: "redis.test"},
	}
	if err := open(t, good).Ping(t.Context()).Err(); err != nil {
		t.Fatalf("over TLS: %v", err)
	}
	bad := map[string]func(c *redisstate.Config){
		"plain TCP":             func(c *redisstate.Config) { c.TLS = nil },
		"the system's CAs":      func(c *redisstate.Config) { c.TLS.CACert = "" },
		"no client certificate": func(c *redisstate.Config) { c.TLS.Cert, c.TLS.Key = "", "" },
		"another server's name": func(c *redisstate.Config) { c.TLS.ServerName = "other.test" },
		"wrong password":        func(c *redisstate.Config) { c.Password = "guess" },
		"no user":               func(c *redisstate.Config) { c.Username, c.Password = "", "" },
	}
	for name, spoil := range bad {
		c := good
		tlsCopy := *good.TLS
		c.TLS = &tlsCopy
		spoil(&c)
		if err := open(t, c).Ping(t.Context()).Err(); err == nil {
			t.Errorf("%s: got in", name)
		}
	}
}

// TestAuthorityChanges replaces the server's certificate by one of another authority. The client must refuse
// it until the file of authorities has the new one, and then trust it without a restart.
func TestAuthorityChanges(t *testing.T) {
	t.Parallel()
	old, next := redistest.Certificates(t), redistest.Certificates(t) // each by an authority of its own
	file := filepath.Join(t.TempDir(), "ca.pem")
	filetest.Write(t, file, filetest.Read(t, old.CA))
	addr := redistest.Start(t, "--port", "0", "--tls-port", "PORT", "--tls-ca-cert-file", old.CA, "--tls-cert-file", old.Cert,
		"--tls-key-file", old.Key, "--tls-auth-clients", "no")
	client := open(t, redisstate.Config{Addresses: []string{addr}, TLS: &redisstate.TLS{CACert: file}})
	if err := client.Do(t.Context(), "CONFIG", "SET", "tls-cert-file", next.Cert, "tls-key-file", next.Key).Err(); err != nil {
		t.Fatal(err)
	}
	closeConnections(t, client)
	polltest.Until(t, time.Minute, "the new certificate is refused", func() bool {
		return strings.Contains(fmt.Sprint(client.Ping(t.Context()).Err()), "x509")
	})
	filetest.Write(t, file, filetest.Read(t, next.CA))
	polltest.Until(t, time.Minute, "the new certificate is trusted", func() bool { return client.Ping(t.Context()).Err() == nil })
}

// closeConnections makes the server close all connections, that of the caller included, so that the client
// must open new ones.
func closeConnections(t *testing.T, client redisstate.Client) {
	t.Helper()
	_ = client.Do(t.Context(), "CLIENT", "KILL", "SKIPME", "no").Err() // an error, because the answer is lost
}

// TestPasswordChanges changes the server's password. The next connection must use what ReadPassword returns,
// or Password if that fails.
func TestPasswordChanges(t *testing.T) {
	t.Parallel()
	const configured = "one"
	const unreadable = "" // makes ReadPassword return an error
	var password atomic.Value
	password.Store(configured)
	readPassword := func() (string, error) {
		text, _ := password.Load().(string)
		if text == unreadable {
			return "", errors.New("half written")
		}
		return text, nil
	}
	addr := redistest.Start(t, "--requirepass", configured)
	client := open(t, redisstate.Config{Addresses: []string{addr}, Password: configured, ReadPassword: readPassword})
	for _, step := range []struct{ server, file string }{
		{server: "two", file: "two"},
		{server: configured, file: configured},
		{server: configured, file: unreadable},
	} {
		if err := client.ConfigSet(t.Context(), "requirepass", step.server).Err(); err != nil {
			t.Fatal(err)
		}
		password.Store(step.file)
		closeConnections(t, client)
		polltest.Until(t, time.Minute, "a new connection with the password "+step.server, func() bool {
			return client.Ping(t.Context()).Err() == nil
		})
	}
}

// TestServerComesBack sends many commands while there is no server, and then starts one. The very first
// command after that must succeed.
func TestServerComesBack(t *testing.T) {
	t.Parallel()
	port := redistest.FreePort(t)
	client := open(t, redisstate.Config{Addresses: []string{"127.0.0.1:" + port}})
	var callers sync.WaitGroup
	// After as many failures as the pool has places, go-redis alone would try again only once a second. The
	// pool has 64 places, and 8*25 = 200 commands fail here.
	for range 8 {
		callers.Go(func() {
			for range 25 {
				if err := client.Ping(t.Context()).Err(); !errors.Is(err, syscall.ECONNREFUSED) {
					t.Errorf("without a server: %v", err)
				}
			}
		})
	}
	callers.Wait()
	redistest.Start(t, "--port", port)
	for range 8 {
		if err := client.Ping(t.Context()).Err(); err != nil {
			t.Errorf("with a server: %v", err)
		}
	}
}

// TestClientLibraryLogsWhereWeDo lets go-redis fail to connect. All its lines must come through the logger
// that LogTo has set, as JSON.
func TestClientLibraryLogsWhereWeDo(t *testing.T) {
	var log logtest.Buffer
	redisstate.LogTo(slog.New(slog.NewJSONHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})))
	client := open(t, redisstate.Config{Addresses: []string{"127.0.0.1:" + redistest.FreePort(t)}})
	if err := client.Ping(t.Context()).Err(); err == nil {
		t.Fatal("something answers on a free port")
	}
	for line := range strings.Lines(log.String()) {
		if !strings.HasPrefix(line, "{") {
			t.Errorf("a line that is not from the logger: %q", line)
		}
	}
}

// TestDeadIPv6 connects to a host name that has an IPv6 address, which does not answer, and an IPv4 address,
// which does. The connection must be open before the time for a command is over.
//
// The test starts itself again in a network of its own, where it can make such addresses. The variable
// inside tells the second process that it is there.
func TestDeadIPv6(t *testing.T) {
	t.Parallel()
	const inside = "SIGNET_TEST_DEAD_IPV6"
	if os.Getenv(inside) == "" {
		_, err := exec.LookPath("ip")
		realtest.Need(t, err == nil && os.Geteuid() == 0, "ip, of Debian's package iproute2, and root")
		hosts := filetest.New(t, "hosts", "127.0.0.1 localhost redis.test\n2001:db8::1 redis.test\n")
		cmd := exec.CommandContext(t.Context(), "unshare", "--net", "--mount", "sh", "-ec", `mount --bind "$1" /etc/hosts
ip link set lo up
ip -6 addr add 2001:db8::2/128 dev lo nodad
ip -6 route add 2001:db8::/64 dev lo
exec "$2" -test.run='^TestDeadIPv6$'`, "sh", hosts, os.Args[0])
		cmd.Env = append(os.Environ(), inside+"=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}
	_, port, err := net.SplitHostPort(miniredis.RunT(t).Addr())
	if err != nil {
		t.Fatal(err)
	}
	const timeout = 300 * time.Millisecond // the default of a command
	polltest.Until(t, time.Minute, "a new connection takes less than "+timeout.String(), func() bool {
		client := open(t, redisstate.Config{Addresses: []string{"redis.test:" + port}})
		began := time.Now()
		err := client.Ping(t.Context()).Err()
		return err == nil && time.Since(began) < timeout
	})
}
