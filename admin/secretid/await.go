package secretid

import (
	"context"
	"time"

	"signet/internal/wait"
	"signet/vaultkeys/transit"
)

// Await waits, for at most 15 seconds, until a lookup finds a newly created SecretID. A standby
// that responds from its own storage can neither accept nor destroy the SecretID before then.
// Unlike logins, lookups do not count toward the AppRole lockout.
//
// Await stops waiting on any error, because the SecretID is valid whether or not the lookup
// succeeds.
func Await(ctx context.Context, vault transit.ReadWriter, role, secret string) {
	const limit, interval = 15 * time.Second, 150 * time.Millisecond
	for start := time.Now(); time.Since(start) < limit; {
		accessor, err := AccessorOf(ctx, vault, role, secret)
		if accessor != "" || err != nil || !wait.Sleep(ctx, interval) {
			return
		}
	}
}
