package issuer

import (
	"time"

	"signet/clients"
	"signet/refresh"
)

// lostAfter is the value of refresh.SessionPolicy.LostAfter. It must exceed the duration of
// any request. It must also exceed the time that a browser's tabs take to refresh with the
// same token, because they must all receive the same successor.
const lostAfter = 30 * time.Second

// SessionPolicies returns a function that looks up a client's session policy. Settings in
// clients.yaml override the given defaults.
//
// LostAfter is set only if the client's own entry has a long grace period. Setting LostAfter
// lets anyone who holds a used refresh token, including an attacker, exchange the token until
// the grace period ends, so operators must opt in per client.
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
