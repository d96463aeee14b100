package status

import (
	"errors"
	"time"

	"signet/internal/htmlpage"
	"signet/redis/redisstate"
	"signet/vaultkeys/revocationlog"
)

// discardShown is how long the page reports that entries of the log were discarded.
const discardShown = time.Hour

// revocationBanners reports the faults of the revocation log, and of Redis's copy of it. It leaves
// an outage that another banner explains to that banner.
func (c *content) revocationBanners() (out []banner) {
	const logRunbook = "docs/operate/alerts.md#signetrevocationlogfailing"
	if remedy := revocationlog.Remedy(c.Log.Err); remedy != "" {
		out = append(out, banner{
			title:   "The revocation log is unusable",
			text:    "Logouts fail with status 503, and so may logins, refreshes and /v1/verify. To fix that, " + remedy + ".",
			runbook: logRunbook,
		})
	} else if c.Log.Err != nil && len(c.signingBanners()) == 0 {
		out = append(out, banner{
			title:   "The revocation log is unavailable",
			text:    withCause("Logouts take effect, but fail with status 503", signingCause(c.Log.Err)),
			runbook: logRunbook,
		})
	}

	if at := c.Log.DiscardedAt; c.now.Sub(at) < discardShown {
		out = append(out, banner{
			title: "Entries of the revocation log were discarded",
			text: "At " + htmlpage.Timestamp(at) + ", some were malformed or over an hour ahead. " +
				"Check the clocks, and look for other writers of the log.",
			runbook: logRunbook,
		})
	}

	if c.Guard.Untrusted > 0 && c.Guard.Err != nil && c.RedisFault == "" {
		cause := signingCause(c.Guard.Err)
		if errors.Is(c.Guard.Err, redisstate.ErrEvicting) {
			cause = "it evicts keys"
		}
		out = append(out, banner{
			title:   "Redis may lack revocations",
			text:    withCause("Requests that need it fail with status 503. It has not caught up with the revocation log", cause),
			runbook: "docs/operate/alerts.md#signetredisuntrusted",
		})
	}
	return out
}
