package harness

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"signet/testutil"
	"signet/testutil/doctest"
)

// A Balancer is a running HAProxy that uses the configuration in deploy/haproxy.
type Balancer struct {
	*Child

	URL string
}

// exampleServer matches the server lines in haproxy.cfg that still contain an example.com
// address.
var exampleServer = regexp.MustCompile(`(?m)^ *server .*example\.com.*\n`)

// tlsLine matches the lines for TLS, which the harness's replicas and clients do not use.
// TestProxiesVerifySignet in integration/interop runs the file with them.
var tlsLine = regexp.MustCompile(`(?m)^ *(bind :443|default-server (ssl|verifyhost)) .*\n`)

// StartBalancer starts HAProxy in front of the replicas. Ordinary token requests go to the
// first replica while it is healthy and not saturated.
func StartBalancer(t testing.TB, replicas ...*Signet) *Balancer {
	t.Helper()
	haproxy := NeedProgram(t, "haproxy", "haproxy")
	address := FreeAddr(t)
	file := doctest.Read(t, "deploy/haproxy/haproxy.cfg")
	config := tlsLine.ReplaceAllString(file.Text, "")
	config = doctest.Replace(t, file.Name, config, "frontend signet\n", "frontend signet\n    bind "+address+"\n")
	for i, s := range replicas {
		_, opsPort, _ := strings.Cut(strings.TrimPrefix(s.OpsURL, "http://"), ":")
		example := fmt.Sprintf("signet-%d.example.com:8080 check port 9090", i)
		server := strings.TrimPrefix(s.URL, "http://") + " check port " + opsPort
		config = doctest.Replace(t, file.Name, config, example, server)
	}
	// Remove the unused example servers, because HAProxy does not start if a server name
	// fails to resolve.
	config = exampleServer.ReplaceAllString(config, "")
	child := StartChild(t, "haproxy", haproxy, "-f", testutil.TempFile(t, "haproxy.cfg", config))
	return &Balancer{Child: child, URL: "http://" + address}
}
