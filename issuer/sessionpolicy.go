package issuer

import (
	"signet/clients"
	"signet/refresh"
)

// SessionPolicies returns a function that looks up a client's session policy. Settings in
// clients.yaml override the given defaults.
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
			policy.Grace, policy.LostAfter = client.Grace, client.LostAfter()
		}
		return policy
	}
}
