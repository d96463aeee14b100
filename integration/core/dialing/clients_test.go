package dialing_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"signet/redis/redisconn"
	"signet/testutil"
	"signet/testutil/pemtest"
	"signet/testutil/redistest"
	"signet/vaultkeys/vaultapi"
)

// A net.Dialer would spend half of clientTimeout on the silent address, and so miss testTimeout.
const (
	clientTimeout = time.Hour
	testTimeout   = time.Minute
)

func TestVaultBehindSilentAddress(t *testing.T) {
	t.Parallel()
	for _, scheme := range []string{"http", "https"} {
		t.Run(scheme, func(t *testing.T) {
			t.Parallel()
			server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				_, _ = io.WriteString(w, `{"data": {"ttl": 0}}`)
			}))
			t.Cleanup(server.Close)
			config := vaultapi.Config{
				Address:     scheme + "://" + behindSilentAddress(t, server.Listener.Addr().String()),
				Credentials: vaultapi.Token(func() (string, error) { return "hvs.test", nil }),
				Timeout:     clientTimeout,
			}

			if scheme == "https" {
				ca := pemtest.NewCA(t)
				config.CACert = testutil.TempFile(t, "ca.pem", ca.PEM())
				server.TLS = serverTLS(t, ca, twoAddresses)
				server.StartTLS()
			} else {
				server.Start()
			}

			conn, err := vaultapi.New(config)
			if err != nil {
				t.Fatal(err)
			}

			ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
			defer cancel()
			if _, err := conn.Read(ctx, "transit/keys/signet", nil); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestRedisBehindSilentAddress(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ sentinel, tls bool }{
		"server":            {},
		"server with TLS":   {tls: true},
		"Sentinel":          {sentinel: true},
		"Sentinel with TLS": {sentinel: true, tls: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := redisconn.Config{Timeout: clientTimeout}
			settings := "bind 127.0.0.1\ndir DIR\nport PORT\n"

			if c.tls {
				cert, key := pemtest.Pair(t, twoAddresses)
				config.TLS = &redisconn.TLS{CACert: testutil.TempFile(t, "cert.pem", cert)}
				settings += fmt.Sprintf("port 0\ntls-port PORT\ntls-auth-clients no\ntls-cert-file %q\ntls-key-file %q\n",
					config.TLS.CACert, testutil.TempFile(t, "key.pem", key))
			}

			server := redistest.StartConfigured(t, settings)
			if c.sentinel {
				config.MasterName = "main"
				server = redistest.StartConfigured(t, settings+"sentinel monitor main 127.0.0.1 "+server.Port+" 9\n", "--sentinel")
			}
			config.Addresses = []string{behindSilentAddress(t, server.Addr)}

			ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
			defer cancel()
			if err := redistest.Open(t, config).Set(ctx, "key", 1, 0).Err(); err != nil {
				t.Error(err)
			}
		})
	}
}
