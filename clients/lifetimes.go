package clients

import "time"

const (
	// DefaultUserSessionTTL limits a federated user's session to a working day, because not
	// every identity provider notifies Signet when a user logs out or is disabled.
	DefaultUserSessionTTL = 12 * time.Hour

	// lostAfter must exceed the duration of any request. It must also be long enough for all
	// of a browser's tabs to refresh with the same token, because every tab must receive the
	// same new token.
	lostAfter = 30 * time.Second
)

// LostAfter returns the time after which the response to a refresh is presumed lost, so that a
// retry receives a different refresh token. Zero means never.
//
// It is nonzero only if the client's own entry specifies a longer grace period. Operators must
// opt in for each client, because anyone who holds a used refresh token, including an
// attacker, can then redeem it until the grace period ends.
func (c *Client) LostAfter() time.Duration {
	if c.HasGrace && c.Grace > lostAfter {
		return lostAfter
	}
	return 0
}
