package setupcmd

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/alicebob/miniredis/v2"

	"signet/cmd/signet/internal/clitest"
	"signet/config"
	"signet/server/connect"
	"signet/testutil/pemtest"
)

func TestInitWithRedisCertificate(t *testing.T) {
	serverCert, serverKey := pemtest.Pair(t, "redis.test")
	cert, key := pemtest.Pair(t, "signet.test")
	pair, err := tls.X509KeyPair([]byte(serverCert), []byte(serverKey))
	if err != nil {
		t.Fatal(err)
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM([]byte(cert))
	redis, err := miniredis.RunTLS(&tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: trusted})
	if err != nil {
		t.Fatal(err)
	}
	defer redis.Close()
	redis.RequireAuth("right")

	const both = "--redis-cert cert --redis-key key"
	for name, c := range map[string]struct {
		flags, scheme, password, want string
		code                          int
	}{
		"two files":      {flags: both, password: "right"},
		"one file":       {flags: "--redis-cert pair --redis-key pair", password: "right"},
		"wrong password": {flags: both, password: "wrong", code: clitest.ExitFailed, want: "rejected REDIS_PASSWORD"},
		"no key":         {flags: "--redis-cert cert", code: clitest.ExitUsage, want: "pass both flags"},
		"no certificate": {flags: "--redis-key key", code: clitest.ExitUsage, want: "pass both flags"},
		"another key":    {flags: "--redis-cert ca --redis-key key", code: clitest.ExitUsage, want: "does not match"},
		"missing file":   {flags: "--redis-cert gone --redis-key key", code: clitest.ExitUsage, want: "gone"},
		"plaintext":      {flags: both, scheme: "redis://", code: clitest.ExitUsage, want: "require TLS"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			t.Chdir(clitest.NewDir(t, map[string]string{"ca": serverCert, "cert": cert, "key": key, "pair": key + cert}))
			t.Setenv("REDIS_PASSWORD", c.password)
			args := strings.Fields("init --ticket --issuer https://t --redis-ca ca " + c.flags)
			_, stderr := signet.Run(t, c.code, append(args, "--dir", dir, "--vault", "https://"+clitest.ClosedAddr(t), "--redis", c.scheme+redis.Addr())...)
			if c.code != clitest.ExitOK {
				clitest.WantContains(t, stderr, c.want)
				if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
					t.Errorf("got the files %v (error %v), want none", files, err)
				}
				return
			}

			for _, original := range []string{"cert", "key", "pair"} {
				if err := os.Remove(original); err != nil {
					t.Fatal(err)
				}
			}
			wantRedisReachable(t, filepath.Join(dir, "signet.yaml"))
		})
	}
}

func wantRedisReachable(t *testing.T, path string) {
	t.Helper()
	cfg, err := config.Load(path)
	if err != nil {
		t.Fatal(err)
	}
	client, err := connect.CommandRedis(cfg.Redis, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(client.Ping(t.Context()).Err(), client.Close()); err != nil {
		t.Error(err)
	}
}
