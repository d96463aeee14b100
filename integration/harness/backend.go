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
	test, _, _ := strings.Cut(t.Name(), "/")
	if _, ok := processTests.Load(test); ok || vaultBin.path != "" {
		return Process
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

// processTests holds the names of the top-level tests that OnlyOn has switched from
// containers to processes.
var processTests sync.Map

// OnlyOn restricts a top-level test to the given backends. It must be called before the
// test starts any server.
//
// If the run uses containers, a test that needs processes gets processes, so a run with
// SIGNET_TEST_BACKEND=docker covers every test. With any other mismatch, the test is
// skipped, even in strict mode.
func OnlyOn(t testing.TB, backends ...Backend) {
	t.Helper()
	switch current := CurrentBackend(t); {
	case slices.Contains(backends, current):
	case current == Docker && slices.Contains(backends, Process):
		if strings.Contains(t.Name(), "/") {
			t.Fatal("call OnlyOn in the top-level test, because its subtests share one backend")
		}
		processTests.Store(t.Name(), true)
	default:
		t.Skipf("test requires one of the backends %v, but the current backend is %s", backends, current)
	}
}

func envOr(name, fallback string) string {
	if v := os.Getenv(name); v != "" {
		return v
	}
	return fallback
}
