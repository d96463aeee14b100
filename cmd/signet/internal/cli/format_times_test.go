package cli

import (
	"cmp"
	"testing"

	"signet/testutil/expect"
)

func TestStandardTimes(t *testing.T) {
	t.Parallel()
	for message, want := range map[string]string{ // an empty want means no change
		"expired at 2026-03-01T12:00:00Z":                               "expired at 2026-03-01 12:00:00 UTC",
		"issuance (2026-03-01T12:00:00Z) but":                           "issuance (2026-03-01 12:00:00 UTC) but",
		"between 2026-03-01 12:00:00 and 2026-03-01 13:00:00;":          "between 2026-03-01 12:00:00 and 2026-03-01 13:00:00 UTC;",
		"at 2026-03-01 12:00:00 UTC":                                    "",
		"at 2026-03-01T12:00:00+02:00":                                  "",
		"use --since 2026-03-01T12:00:00Z --until 2026-03-01T13:00:00Z": "",
	} {
		t.Run(message, func(t *testing.T) {
			expect.Equal(t, "message", StandardTimes(message), cmp.Or(want, message))
		})
	}
}
