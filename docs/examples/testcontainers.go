//go:build ignore

package example

import (
	"net"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/wait"
)

// startSignet runs signet-dev until the test ends, and returns its issuer URL. Copy it into
// your tests, and fill in your image. See docs/integrate/signet-dev.md.
func startSignet(t *testing.T) (issuer string) {
	t.Helper()
	free, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(free.Addr().String())
	_ = free.Close()
	issuer = "http://localhost:" + port
	signet, err := testcontainers.Run(t.Context(), "registry.example.com/signet-dev",
		testcontainers.WithEnv(map[string]string{"SIGNET_DEV_ISSUER": issuer}),
		testcontainers.WithExposedPorts(port),
		testcontainers.WithHostConfigModifier(func(host *container.HostConfig) {
			host.PortBindings = network.PortMap{network.MustParsePort(port): {{HostPort: port}}}
		}),
		testcontainers.WithWaitStrategy(wait.ForHTTP("/.well-known/jwks.json")))
	testcontainers.CleanupContainer(t, signet)
	if err != nil {
		t.Fatal(err)
	}
	return issuer
}
