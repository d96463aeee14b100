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
	"signet/internal/duration"
	"signet/internal/humanize"
	"signet/refresh"
)

// maxWithoutQuota limits the clients that are listed for having no quota. A deployment may have
// hundreds, which would bury the other items.
const maxWithoutQuota = 10

// A quotaAdvice describes a client that has no quota.
type quotaAdvice struct {
	found, remedy string
	logins        int
}

// checkQuotas gives the figures for choosing each client's session quota. maxMemory is zero if
// it is unknown.
//
// It recommends no value, because Redis's size says nothing about the client's busiest period.
// The item is never to do, because a quota also stops its client's logins sooner than a full
// Redis would.
func (l List) checkQuotas(ctx context.Context, cfg *config.Config, store *refresh.Store, entries []clients.Listing, maxMemory float64) {
	const item = "session-quotas"
	entries = slices.DeleteFunc(entries, func(e clients.Listing) bool { return !e.Client.StartsSessions() })
	if len(entries) == 0 || (len(entries) == 1 && entries[0].Client.SessionQuota == 0) {
		l.Pass(item, "at most one client starts sessions")
		return
	}

	var withoutQuota []quotaAdvice
	defaults := cfg.ClientDefaults()
	for _, entry := range entries {
		c, limits := entry.Client, defaults.SessionFor(entry.Client)
		recent, recentErr := store.CountStarted(ctx, c.ID, time.Now().Add(-limits.QuotaPeriod))
		unexpired, err := store.CountStarted(ctx, c.ID, time.Now().Add(-limits.Longest))
		if err := cmp.Or(recentErr, err); err != nil {
			l.add(item, NotChecked, err.Error(), "if Redis denies ZCOUNT, allow it, because the logins of a client with a quota otherwise fail")
			return
		}

		period := duration.Format(limits.QuotaPeriod)
		ceiling := int(maxMemory / 2 / loopBytes(c, limits))
		switch {
		case c.SessionQuota == 0:
			found := fmt.Sprintf("client %q has no quota, and had about %d logins in the last %s", c.ID, recent, period)
			if maxMemory > 0 {
				found += fmt.Sprintf("; with more than %d, a loop could take half of Redis", ceiling)
			}
			remedy := "once you know its busiest " + period + ", set session_quota to several times those logins; further logins get a 429, and a logout frees nothing"
			withoutQuota = append(withoutQuota, quotaAdvice{found: found, remedy: remedy, logins: recent})
		case c.SessionQuota < recent+unexpired:
			l.add(item, NotChecked,
				fmt.Sprintf("after a logout of all users, client %q could need a quota of %d, but has %d", c.ID, recent+unexpired, c.SessionQuota),
				"unless the client is looping, raise its session_quota")
		case maxMemory > 0 && c.SessionQuota > ceiling:
			l.add(item, NotChecked,
				fmt.Sprintf("the quota of client %q is above %d, so a loop over new users could take half of Redis", c.ID, ceiling),
				"raise maxmemory if Redis's host has memory to spare, or rely on the memory alerts")
		}
	}

	slices.SortStableFunc(withoutQuota, func(a, b quotaAdvice) int { return cmp.Compare(b.logins, a.logins) })
	for _, advice := range withoutQuota[:min(len(withoutQuota), maxWithoutQuota)] {
		l.add(item, NotChecked, advice.found, advice.remedy)
	}
	if more := len(withoutQuota) - maxWithoutQuota; more > 0 {
		l.add(item, NotChecked, humanize.Plural(more, "more client has", "more clients have")+" no quota, and had no more logins than those",
			"count their sessions with `signet sessions list`")
	}

	if maxMemory > 0 {
		l.Pass(item, "each client's quota covers its logins so far, and keeps a login loop to about half of Redis's memory")
	}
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
