package redis_test

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/redis/redisconn"
	"signet/testutil"
	"signet/testutil/redistest"
)

// An installation holds the files that redis.conf and sentinel.conf refer to.
type installation struct {
	certificates redistest.PEMFiles // for servers and clients
	aclFile      string
}

// newInstallation returns an installation that uses the users.acl in dir.
func newInstallation(t *testing.T, dir string) *installation {
	t.Helper()
	acl := testutil.TempFile(t, "users.acl", readWithPasswords(t, filepath.Join(dir, "users.acl")))
	return &installation{certificates: redistest.Certificates(t), aclFile: acl}
}

// config returns the named file (redis.conf or sentinel.conf), adapted to use the
// installation's files and to listen only on loopback. The DIR and PORT placeholders are
// left for redistest.StartConfigured to fill in.
func (i *installation) config(t *testing.T, name string) string {
	t.Helper()
	return strings.NewReplacer(
		"/etc/redis/tls/ca.pem", i.certificates.CA,
		"/etc/redis/tls/redis.pem", i.certificates.Cert,
		"/etc/redis/tls/redis-key.pem", i.certificates.Key,
		"/etc/redis/users.acl", i.aclFile,
		"/var/lib/redis-sentinel", "DIR",
		"/var/lib/redis", "DIR",
		"bind *", "bind 127.0.0.1",
		"tls-port 26379", "tls-port PORT",
		"tls-port 6379", "tls-port PORT",
	).Replace(readWithPasswords(t, name))
}

// signetConfig returns the configuration that Signet uses to connect to the given
// addresses. Its timeout is long enough for a busy machine.
func (i *installation) signetConfig(addresses ...string) redisconn.Config {
	return redisconn.Config{
		Addresses: addresses, Username: "signet", Password: password, Timeout: 10 * time.Second, Logger: slog.New(slog.DiscardHandler),
		TLS: &redisconn.TLS{CACert: i.certificates.CA, Cert: i.certificates.Cert, Key: i.certificates.Key},
	}
}

// openAdmin returns a client for the unrestricted admin user.
func (i *installation) openAdmin(t *testing.T, addr string) *redis.Client {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(i.certificates.Cert, i.certificates.Key)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(testutil.ReadFile(t, i.certificates.CA))
	return redis.NewClient(&redis.Options{
		Addr: addr, Username: "admin", Password: password,
		TLSConfig: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots, Certificates: []tls.Certificate{pair}},
	})
}
