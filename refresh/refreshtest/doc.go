// Package refreshtest is the conformance suite for refresh.Store. It runs against the Redis
// server that a [Harness] provides:
//
//	refreshtest.Run(t, func(t *testing.T) refreshtest.Harness { ... })
//
// Each file registers its tests in a map keyed by subtest name. To run a single test:
//
//	go test -run TestMiniredis/GraceExpires ./refresh
//
// Real network faults are tested in package refresh and in integration/failover.
package refreshtest
