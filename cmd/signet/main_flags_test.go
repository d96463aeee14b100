package main

import (
	"strings"
	"testing"

	"signet/cmd/signet/internal/clitest"
)

func TestInvalidDurationNamesRemedy(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"client add a --absolute 4w":  `--absolute: "4w" is not a duration; use a number and a unit, such as 30s, 5m, 24h or 90d`,
		"client new --ttl 1.5d":       "use a number and a unit",
		"audit check --wait 999999d":  "use a number and a unit",
		"audit reconcile --margin 10": "use a number and a unit",
		"vault init --wait=x":         `--wait: "x" is not a duration`,

		// Flags of other types keep their own errors.
		"client add a --expires 3m": "minutes or months",
		"sessions list --limit 30d": "invalid argument",
	} {
		t.Run(line, func(t *testing.T) {
			_, stderr := signet.Run(t, clitest.ExitUsage, strings.Fields(line)...)

			clitest.WantContains(t, stderr, want)
		})
	}
}
