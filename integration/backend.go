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

// Backend says where Vault and Redis come from.
type Backend string

// The backends, in the order in which they are tried.
const (
	External Backend = "external" // addresses given by the environment
	Docker   Backend = "docker"   // containers through testcontainers-go
	Process  Backend = "process"  // the devstack's Vault, redis-server or miniredis
)

// These skip the test if this machine lacks what it needs, such as openssl. With SIGNET_TEST_STRICT=1 they
// fail the test instead.
var (
	Need        = realtest.Need
	NeedProgram = realtest.NeedProgram
)

// CurrentBackend returns the backend of this run. It fails the test if SIGNET_TEST_BACKEND has an
// unknown value.
func CurrentBackend(t testing.TB) Backend {
	t.Helper()
	realtest.Use(t, "real servers") // skips the test if the run has -short
	if realtest.Strict() && !raceEnabled {
		t.Fatal("SIGNET_TEST_STRICT=1 demands go test -race (and a C compiler)")
	}
	switch forced := os.Getenv("SIGNET_TEST_BACKEND"); forced {
	case "":
	case string(Docker), string(Process):
		return Backend(forced)
	default:
		t.Fatalf("SIGNET_TEST_BACKEND=%q: use docker or process", forced)
	}
	if os.Getenv("SIGNET_TEST_VAULT_ADDR") != "" {
		return External
	}
	if dockerAnswers() {
		return Docker
	}
	return Process
}

// OnlyOn skips the test unless this run has one of the wanted backends. It does so in a strict
// run too, because .ci/run makes two strict runs: one with containers, and one with processes.
func OnlyOn(t testing.TB, wanted ...Backend) {
	t.Helper()
	if current := CurrentBackend(t); !slices.Contains(wanted, current) {
		t.Skipf("is for %v, and this run has the backend %s", wanted, current)
	}
}

// dockerAnswers reports whether Docker runs and has the images of Vault and Redis. Images
// are never pulled: a test must not depend on a registry. Docker is asked only once a run.
var dockerAnswers = sync.OnceValue(func() bool {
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
