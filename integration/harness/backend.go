package harness

import (
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"signet/testutil/realtest"
)

// A Backend is a source of Vault and Redis servers.
type Backend string

// Backends, in order of preference.
const (
	External Backend = "external" // addresses from the environment
	Docker   Backend = "docker"   // containers started by testcontainers-go
	Process  Backend = "process"  // bin/devstack or SIGNET_VAULT_BIN for Vault; redis-server or miniredis for Redis
)

// Need and NeedProgram skip the test if a prerequisite, such as openssl, is missing.
// With SIGNET_TEST_STRICT=1 they fail the test instead.
var (
	Need        = realtest.Need
	NeedProgram = realtest.NeedProgram
)

// CurrentBackend returns the backend in use. It fails the test if SIGNET_TEST_BACKEND
// or SIGNET_VAULT_BIN is invalid.
func CurrentBackend(t testing.TB) Backend {
	t.Helper()
	realtest.Use(t, "real servers") // skips under -short
	if errVaultBin != nil {
		t.Fatal(errVaultBin)
	}
	if vaultBin.path != "" {
		return Process
	}
	test, _, _ := strings.Cut(t.Name(), "/")
	if backend, ok := switched.Load(test); ok {
		return backend.(Backend) //nolint:forcetypeassert // nothing else is stored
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

// switched maps the names of top-level tests to the backends that OnlyOn has chosen for them.
var switched sync.Map

// OnlyOn restricts a top-level test to the given backends. It must be called before the
// test starts any server.
//
// If the run uses containers, a test that needs processes gets processes. If a strict run uses
// bin/devstack, a test that needs containers gets containers. Either run therefore covers every
// test. With any other mismatch, the test is skipped, even in strict mode.
func OnlyOn(t testing.TB, backends ...Backend) {
	t.Helper()
	switch current := CurrentBackend(t); {
	case slices.Contains(backends, current):
	case current == Docker && slices.Contains(backends, Process):
		switchTo(t, Process)
	case current == Process && slices.Contains(backends, Docker) && realtest.Strict() && vaultBin.path == "":
		switchTo(t, Docker)
	default:
		t.Skipf("test requires one of the backends %v, but the current backend is %s", backends, current)
	}
}

func switchTo(t testing.TB, backend Backend) {
	t.Helper()
	if strings.Contains(t.Name(), "/") {
		t.Fatal("call OnlyOn in the top-level test, because its subtests share one backend")
	}
	switched.Store(t.Name(), backend)
}

func envOr(name, fallback string) string {
	if v := os.Getenv(name); v != "" {
		return v
	}
	return fallback
}
