package redisconn

import (
	"crypto/x509"
	"strings"
	"testing"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
)

func TestMissingWaitIsNotBlamedOnSentinel(t *testing.T) {
	t.Parallel()
	for missing, c := range map[string]struct{ want, wantNot string }{
		"WAIT": {want: "refresh.replicas_ack", wantNot: "Sentinel"},
		"EVAL": {want: "Sentinel", wantNot: "refresh.replicas_ack"},
	} {
		t.Run(missing, func(t *testing.T) {
			t.Parallel()
			fake := miniredis.RunT(t)
			fake.Server().SetPreHook(func(peer *server.Peer, command string, _ ...string) bool {
				if command != missing && command != "WAIT" { // a Sentinel lacks both
					return false
				}
				peer.WriteError("ERR unknown command '" + command + "'")
				return true
			})

			client := redis.NewClient(&redis.Options{Addr: fake.Addr()})
			t.Cleanup(func() { _ = client.Close() })
			w := ReplicatedWriter{Redis: client, Replicas: 1}
			err := w.Run(t.Context(), redis.NewScript("return 1"), []string{"key"}).Err()
			for _, got := range []string{DescribeFault(err), Remedy(err)} {
				if !strings.Contains(got, c.want) || strings.Contains(got, c.wantNot) {
					t.Errorf("got %q, want it to name %s and not %s", got, c.want, c.wantNot)
				}
			}
		})
	}
}

// The user of a managed cluster can change neither its nodes' settings nor their certificates.
func TestClusterRemedyOffersServerName(t *testing.T) {
	t.Parallel()
	got := tlsRemedy(x509.HostnameError{Host: "192.0.2.1"}, []string{"redis.test:6379"}, remedyForCluster)
	if !strings.Contains(got, "redis.tls.server_name") {
		t.Errorf("got %q, want it to offer redis.tls.server_name", got)
	}
}
