package integration

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"signet/testutil/filetest"
)

// Balancer is a running HAProxy with the configuration of deploy/haproxy.
type Balancer struct {
	*Child

	URL string
}

// exampleServer matches the servers in the configuration for which there is no replica. Their
// addresses are still those of the example.
var exampleServer = regexp.MustCompile(`(?m)^ *server .*example\.com.*\n`)

// StartBalancer starts HAProxy in front of the replicas. HAProxy sends all requests to the first
// replica as long as that replica can serve them.
func StartBalancer(t testing.TB, replicas ...*Signet) *Balancer {
	t.Helper()
	haproxy := NeedProgram(t, "haproxy", "haproxy")
	address := FreeAddr(t)
	config := string(filetest.Read(t, filepath.Join(Root(), "deploy/haproxy/haproxy.cfg")))
	config = strings.Replace(config, "bind :8080", "bind "+address, 1)
	// Each replica takes the place of one of the example's servers.
	for i, s := range replicas {
		_, opsPort, _ := strings.Cut(strings.TrimPrefix(s.OpsURL, "http://"), ":")
		example := fmt.Sprintf("signet-%d.example.com:8080 check port 9090", i)
		server := strings.TrimPrefix(s.URL, "http://") + " check port " + opsPort
		config = strings.ReplaceAll(config, example, server)
	}
	// HAProxy does not start if it cannot resolve the name of a server.
	config = exampleServer.ReplaceAllString(config, "")
	child := StartChild(t, "haproxy", haproxy, "-f", filetest.New(t, "haproxy.cfg", config))
	return &Balancer{Child: child, URL: "http://" + address}
}

// StandStill stops the replica's process with SIGSTOP, as in a paused container: its connections stay open, and it
// answers nothing until wake is called, or the test ends. It needs the backend Process.
func (s *Signet) StandStill(t testing.TB) (wake func()) {
	t.Helper()
	process := s.process.cmd.Process
	if err := process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	wake = func() { _ = process.Signal(syscall.SIGCONT) } // an error means that the process has ended
	t.Cleanup(wake)
	return wake
}
