package checklist

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"signet/clients"
	"signet/config"
	"signet/internal/strictyaml"
	"signet/refresh"
)

// checkQuotas gives the figures for choosing each client's session quota. It recommends no value,
// because Redis's size says nothing about the client's busiest period. The item is never to do,
// because a quota also stops its client's logins sooner than a full Redis would.
// maxMemory is zero if it is unknown.
func (l List) checkQuotas(ctx context.Context, cfg *config.Config, store *refresh.Store, entries []clients.Listing, maxMemory float64) {
	entries = slices.DeleteFunc(entries, func(e clients.Listing) bool { return !e.Client.StartsSessions() })
	if len(entries) < 2 {
		l.Pass("session-quotas", "at most one client starts sessions, so a quota would protect no other")
		return
	}
	if maxMemory == 0 {
		return
	}

	defaults := cfg.ClientDefaults()
	for _, entry := range entries {
		c, limits := entry.Client, defaults.SessionFor(entry.Client)
		recent, recentErr := store.CountStarted(ctx, c.ID, time.Now().Add(-limits.QuotaPeriod))
		unexpired, err := store.CountStarted(ctx, c.ID, time.Now().Add(-limits.Longest))
		if err := cmp.Or(recentErr, err); err != nil {
			l.add("session-quotas", NotChecked, err.Error(), "allow ZCOUNT in Redis's ACL, because a client with a quota needs it to log users in")
			return
		}

		period, ceiling := strictyaml.FormatDuration(limits.QuotaPeriod), int(maxMemory/2/loopBytes(c, limits))
		switch {
		case c.SessionQuota == 0:
			l.add("session-quotas", NotChecked,
				fmt.Sprintf("client %q has no quota, and had about %d logins in the last %s; a loop could take half of Redis with more than %d", c.ID, recent, period, ceiling),
				"once you know its busiest "+period+", set session_quota to several times those logins, because logins above it fail and a logout frees nothing")
		case c.SessionQuota < recent+unexpired:
			l.add("session-quotas", NotChecked,
				fmt.Sprintf("after a logout of all users, client %q could need a quota of %d, but has %d", c.ID, recent+unexpired, c.SessionQuota),
				"unless the client is looping, raise its session_quota")
		case c.SessionQuota > ceiling:
			l.add("session-quotas", NotChecked,
				fmt.Sprintf("a loop over new users could take half of Redis within the quota of client %q, which is above %d", c.ID, ceiling),
				"shorten the client's `absolute`, raise maxmemory, or rely on the memory alerts")
		}
	}
	l.Pass("session-quotas", "each client's quota covers its logins so far, and keeps a login loop to about half of Redis's memory")
}

// loopBytes estimates the most memory that a login loop takes for each session of its quota. An
// abandoned session lasts for one period, but a new user's indexes last until the absolute timeout.
func loopBytes(c *clients.Client, limits clients.SessionLimits) float64 {
	const sessionBytes, indexBytes = 600, 250
	indexes := 1.0
	if c.HasUsers() {
		indexes = 3 // the identity provider's sub and sid have indexes too
	}
	return sessionBytes + indexes*indexBytes*math.Ceil(float64(limits.Longest)/float64(limits.QuotaPeriod))
}
