package redisconn

import (
	"crypto/x509"
	"strings"
	"testing"
)

// The user of a managed cluster can change neither its nodes' settings nor their certificates.
func TestClusterRemedyOffersServerName(t *testing.T) {
	t.Parallel()
	got := tlsRemedy(x509.HostnameError{Host: "192.0.2.1"}, []string{"redis.test:6379"}, remedyForCluster)
	if !strings.Contains(got, "redis.tls.server_name") {
		t.Errorf("got %q, want it to offer redis.tls.server_name", got)
	}
}
