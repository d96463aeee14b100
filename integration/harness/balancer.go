package harness

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/pemtest"
)

// A Balancer is a running HAProxy that uses the configuration in deploy/haproxy.
type Balancer struct {
	*Child

	URL string
}

// exampleServer matches the server lines in haproxy.cfg that still contain an example.com
// address.
var exampleServer = regexp.MustCompile(`(?m)^ *server .*example\.com.*\n`)

// StartBalancer starts HAProxy in front of the replicas. Ordinary token requests go to the
// first replica while it is healthy and not saturated. The replicas and the balancer's URL use
// plain HTTP, so a proxy terminates TLS for each replica.
func StartBalancer(t testing.TB, replicas ...*Signet) *Balancer {
	t.Helper()
	haproxy := NeedProgram(t, "haproxy", "haproxy")
	address, ca := FreeAddr(t), pemtest.NewCA(t)
	cert, key := pemtest.Pair(t, "localhost")
	file := doctest.Read(t, "deploy/haproxy/haproxy.cfg")
	config := doctest.Replace(t, file.Name, file.Text,
		"bind :443", "bind "+address+"\n    bind "+FreeAddr(t),
		"/etc/haproxy/signet.pem", testutil.TempFile(t, "signet.pem", cert+key),
		"/etc/signet-ca.pem", testutil.TempFile(t, "ca.pem", ca.PEM()))
	for i, s := range replicas {
		_, opsPort, _ := strings.Cut(strings.TrimPrefix(s.OpsURL, "http://"), ":")
		example := fmt.Sprintf("signet-%d.example.com:8080 check port 9090", i)
		server := NewTLSProxy(t, strings.TrimPrefix(s.URL, "http://"), ca, "tokens.example.com").Addr + " check port " + opsPort
		config = doctest.Replace(t, file.Name, config, example, server)
	}
	// Remove the unused example servers, because HAProxy does not start if a server name
	// fails to resolve.
	config = exampleServer.ReplaceAllString(config, "")
	child := StartChild(t, "haproxy", haproxy, "-f", testutil.TempFile(t, "haproxy.cfg", config))
	return &Balancer{Child: child, URL: "http://" + address}
}
