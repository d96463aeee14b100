package integration

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"signet/testutil/realtest"
)

// A Backend is a source of Vault and Redis servers.
type Backend string

// Backends, in order of preference.
const (
	External Backend = "external" // addresses from the environment
	Docker   Backend = "docker"   // containers started by testcontainers-go
	Process  Backend = "process"  // bin/devstack for Vault; redis-server or miniredis for Redis
)

// Need and NeedProgram skip the test if a prerequisite, such as openssl, is missing.
// With SIGNET_TEST_STRICT=1 they fail the test instead.
var (
	Need        = realtest.Need
	NeedProgram = realtest.NeedProgram
)

// CurrentBackend returns the backend in use. It fails the test if SIGNET_TEST_BACKEND
// is invalid.
func CurrentBackend(t testing.TB) Backend {
	t.Helper()
	realtest.Use(t, "real servers") // skips under -short
	if realtest.Strict() && !raceEnabled {
		t.Fatal("SIGNET_TEST_STRICT=1 requires go test -race (and a C compiler)")
	}
	switch override := os.Getenv("SIGNET_TEST_BACKEND"); override {
	case "":
	case string(Docker), string(Process):
		return Backend(override)
	default:
		t.Fatalf("invalid SIGNET_TEST_BACKEND %q: must be docker or process", override)
	}
	if os.Getenv("SIGNET_TEST_VAULT_ADDR") != "" {
		return External
	}
	if dockerAvailable() {
		return Docker
	}
	return Process
}

// OnlyOn skips the test unless one of the given backends is in use. It skips the test even
// in strict mode, because .ci/run runs the tests in strict mode twice: once with containers
// and once with processes.
func OnlyOn(t testing.TB, backends ...Backend) {
	t.Helper()
	if current := CurrentBackend(t); !slices.Contains(backends, current) {
		t.Skipf("test requires one of the backends %v, but the current backend is %s", backends, current)
	}
}

// dockerAvailable reports whether Docker is running and has the Vault and Redis images.
// Images are never pulled, so that tests do not depend on a registry.
var dockerAvailable = sync.OnceValue(func() bool {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	for _, image := range []string{vaultImage(), redisImage()} {
		if exec.CommandContext(ctx, "docker", "image", "inspect", image).Run() != nil {
			return false
		}
	}
	return true
})

func vaultImage() string { return envOr("VAULT_IMAGE", "hashicorp/vault:1.21") }
func redisImage() string { return envOr("REDIS_IMAGE", "redis:7") }

func envOr(name, fallback string) string {
	if v := os.Getenv(name); v != "" {
		return v
	}
	return fallback
}
