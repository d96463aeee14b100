package issuer

import (
	"time"

	"signet/clients"
	"signet/refresh"
)

// lostAfter is the value of [refresh.SessionPolicy.LostAfter]. If a client retries a
// refresh later than this, the first response is presumed lost, and the client receives a
// different refresh token. The value must exceed the duration of any request. It must also
// be long enough for all of a browser's tabs to refresh with the same token, because every
// tab must receive the same new token.
const lostAfter = 30 * time.Second

// SessionPolicies returns a function that looks up a client's session policy. Settings in
// clients.yaml override the given defaults.
//
// LostAfter is set only if the client's own entry specifies a grace period longer than
// lostAfter. Operators must opt in for each client, because LostAfter lets anyone who holds
// a used refresh token, including an attacker, redeem it until the grace period ends.
func SessionPolicies(defaults refresh.SessionPolicy, registry *clients.Registry) func(clientID string) refresh.SessionPolicy {
	return func(clientID string) refresh.SessionPolicy {
		policy := defaults
		client, known := registry.Lookup(clientID)
		if !known {
			return policy
		}
		if client.Idle != 0 {
			policy.Idle = client.Idle
		}
		if client.HasGrace {
			policy.Grace = client.Grace
			if client.Grace > lostAfter {
				policy.LostAfter = lostAfter
			}
		}
		return policy
	}
}
