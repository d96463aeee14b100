package deployredis_test

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"signet/internal/redisstate"
	"signet/testutil/filetest"
	"signet/testutil/redistest"
)

// installation has the files that the configuration files in this directory refer to.
type installation struct {
	certificates redistest.PEMFiles // for servers and clients
	aclFile      string
}

func newInstallation(t *testing.T) *installation {
	t.Helper()
	return &installation{certificates: redistest.Certificates(t), aclFile: writeACL(t)}
}

// config returns the text of redis.conf or sentinel.conf for redistest.StartConfigured, which
// replaces DIR and PORT. The text has the paths of the installation's files, and the server listens
// only on the loopback address.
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
	).Replace(filledIn(t, name))
}

// signetConfig returns the configuration with which Signet connects to these servers.
func (i *installation) signetConfig(addresses ...string) redisstate.Config {
	return redisstate.Config{
		Addresses: addresses, Username: "signet", Password: password,
		TLS: &redisstate.TLS{CACert: i.certificates.CA, Cert: i.certificates.Cert, Key: i.certificates.Key},
	}
}

// openAdmin returns a client of the user admin, who may do everything on a server.
func (i *installation) openAdmin(t *testing.T, addr string) *redis.Client {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(i.certificates.Cert, i.certificates.Key)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(filetest.Read(t, i.certificates.CA))
	return redis.NewClient(&redis.Options{
		Addr: addr, Username: "admin", Password: password,
		TLSConfig: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots, Certificates: []tls.Certificate{pair}},
	})
}
