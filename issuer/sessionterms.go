package issuer

import (
	"time"

	"signet/clients"
	"signet/refresh"
)

// lostAfter is the value of refresh.SessionPolicy.LostAfter. It must be longer than any request takes. It must also be
// longer than the tabs of a browser need to refresh with the same token, because all tabs must get the same new
// token.
const lostAfter = 30 * time.Second

// SessionPolicies returns a function that returns the terms of a client's sessions. A term comes from the client's
// entry in clients.yaml or, if the entry does not have it, from defaults.
//
// LostAfter is set only if the client's own entry has a long grace. It lets a used refresh token be exchanged until
// the grace ends, also by somebody who has stolen it, so the operator must choose it for each client.
func SessionPolicies(defaults refresh.SessionPolicy, registry *clients.Registry) func(clientID string) refresh.SessionPolicy {
	return func(clientID string) refresh.SessionPolicy {
		terms := defaults
		client, known := registry.Lookup(clientID)
		if !known {
			return terms
		}
		if client.Idle != 0 {
			terms.Idle = client.Idle
		}
		if client.HasGrace {
			terms.Grace = client.Grace
			if client.Grace > lostAfter {
				terms.LostAfter = lostAfter
			}
		}
		return terms
	}
}
