// Package integration is a harness for testing the signet binary against real Vault and
// Redis servers. The binary runs with only the Vault permissions that `signet vault init`
// grants. Other packages use the harness like this:
//
//	func TestToken(t *testing.T) {
//		stack := integration.New(t, nil)
//		resp := stack.Signet(0).Post(t, "/oauth2/token", stack.Demo, url.Values{
//			"grant_type": {"client_credentials"},
//		})
//		resp.Want(t, http.StatusOK)
//		token := resp.String(t, "access_token")
//		...
//	}
//
// Everything the harness starts is stopped when the test ends.
//
// # Tests
//
// A test belongs here only if it needs real servers. Everything else is faster to test
// with fakes. This directory covers:
//
//   - the manual's examples for obtaining and verifying tokens: getting_test.go,
//     verifying_test.go, gateway_test.go, workloads_test.go, openapi_test.go,
//     readme_test.go, algorithms_test.go
//   - migration from another issuer and back, with no tokens rejected:
//     migration_test.go
//   - replica consistency and behavior during failures: replicas_test.go, outage_test.go,
//     incidents_test.go, clock_test.go
//   - large token batches: batch_test.go
//   - reports of client usage, and errors in clients files: clients_test.go
//   - key rotation and permanent revocation: rotation_test.go, keys_test.go,
//     restore_test.go
//   - least privilege for each Vault identity: policy_test.go, check_test.go,
//     vaultauth_test.go, secretid_test.go, names_test.go
//   - installation: init_test.go, initscript_test.go, package_test.go, compose_test.go,
//     devstack_test.go
//   - the signet-dev image: signetdev_test.go
//   - conformance of vaulttest.Fake to a real Vault: conformance_test.go
//
// Subdirectories hold the audit, Redis failover, upgrade and cloud tests, and the benchmark.
//
// # Servers
//
// The harness uses SIGNET_TEST_VAULT_ADDR (with SIGNET_TEST_VAULT_TOKEN) and
// SIGNET_TEST_REDIS_ADDR if they are set. Otherwise it starts containers if Docker has the
// images. As a last resort it runs the servers as local processes, using bin/devstack for
// Vault and redis-server or miniredis for Redis. Set SIGNET_TEST_BACKEND to "docker" or
// "process" to force a backend.
//
// With SIGNET_TEST_STRICT=1, a test fails if it would otherwise be skipped or run without
// real servers. Running `go test -short` skips every test that needs a server. Set
// SIGNET_BIN and SIGNET_DEVSTACK_BIN to use prebuilt binaries.
package integration
