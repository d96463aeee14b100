package release_test

import (
	"testing"
	"time"

	"signet/integration/harness"
)

// TestGolden checks that the current binary still prints and stores everything that the
// releases did, as recorded in testdata. Additions are allowed.
func TestGolden(t *testing.T) {
	harness.OnlyOn(t, harness.Process, harness.Docker) // needs Vault's audit log and every Redis key
	// Building can take minutes, which must not count toward the lifetimes.
	harness.SignetBinary(t)
	harness.SignetForCommands(t)
	// Signet rounds some times down to the minute, so backdate goldenStart by a minute.
	goldenStart = time.Now().Add(-time.Minute)
	// These settings keep the keeper from rotating or retiring keys during the test.
	times := harness.KeyTimes{
		PublishDelay: 24 * time.Hour, MaxTTL: time.Hour, RotationPeriod: 2160 * time.Hour, RetireMargin: 5 * time.Minute,
		RefreshInterval: harness.RefreshInterval, JWKSMaxAge: 5 * time.Minute, StaleIfError: time.Hour, ClockSkew: 5 * time.Second,
	}
	stack := harness.New(t, &harness.Options{
		Audit: true, Keeper: true, Times: &times, RetryOn503: true,
		Clients: "  - {id: reader}\n", // `signet sessions list` must include clients without sessions
		Rings:   []harness.Ring{{Name: "signet-es256", Algorithm: "ES256"}, {Name: "signet-hs256", Algorithm: "HS256"}},
	})

	// Produce an example of everything in the golden files. Revoking version 1 creates
	// version 2, which starts signing immediately, and rotating creates version 3.
	// Afterward, version 1 is deleted, version 2 is signing and version 3 is published.
	shell := newShell(t, stack)
	shell.mustRun(t, "keys revoke --ring signet-es256 --version 1 --yes")
	shell.mustRun(t, "keys rotate --ring signet-es256 --yes")
	refreshedToken := triggerEvents(t, stack)
	shell.copyLogs(t)

	// The parallel subtests are grouped so that they finish before the metrics and keys are
	// read.
	t.Run("Commands", func(t *testing.T) {
		for name, compare := range map[string]func(*testing.T){
			"Flags":         shell.compareFlags,
			"ExitCodes":     shell.compareExitCodes,
			"Services":      shell.compareServices,
			"Configuration": shell.compareConfiguration,
			"Output":        func(t *testing.T) { shell.compareOutput(t, refreshedToken) },
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				compare(t)
			})
		}
	})
	t.Run("Metrics", func(t *testing.T) { compareMetrics(t, stack.Signet(0).Ops(t, "/metrics")) })
	t.Run("Routes", func(t *testing.T) { compareRoutes(t, stack.Signet(0)) })
	shell.mustRun(t, "sessions revoke-all --yes") // only this writes the key signet:jti:log:{0}
	t.Run("Redis", func(t *testing.T) { compareRedis(t, stack.Redis.Client) })
	t.Run("Vault", shell.compareVault)
	stack.Signet(0).Stop(t) // completes the records file
	t.Run("Records", func(t *testing.T) { compareRecords(t, stack.Records(0)) })
}
