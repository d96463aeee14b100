package report

import (
	"slices"
	"time"

	"signet/audit"
	"signet/internal/humanize"
	"signet/refresh"
)

// A rank decides which events are listed if there are too many. An event never displaces one of
// an earlier rank.
type rank int

const (
	// This makes the verdict red.
	rankAlarm rank = iota
	// These make it amber.
	rankWideRevocation
	rankOutage

	rankCommand
	rankReuse     // amber too, but routine
	rankLateRetry // likewise
	rankUndelivered
	rankLogout
)

var rankNames = [...]struct{ singular, plural string }{
	rankAlarm:          {"alarm or suspicious refresh", "alarms or suspicious refreshes"},
	rankWideRevocation: {"key or client-wide revocation", "key or client-wide revocations"},
	rankOutage:         {"outage alarm or unconfirmed revocation", "outage alarms or unconfirmed revocations"},
	rankCommand:        {"command", "commands"},
	rankReuse:          {"reused refresh token", "reused refresh tokens"},
	rankLateRetry:      {"possible late retry", "possible late retries"},
	rankUndelivered:    {"undelivered token", "undelivered tokens"},
	rankLogout:         {"logout", "logouts"},
}

// OutageAlarms holds the values of [RingsSeen] that indicate an outage of Vault or Redis. With
// HS256, even a short outage raises them.
var OutageAlarms = []string{"stale", "kid_unknown"}

// rankOf returns the rank of e, whose record is r.
func rankOf(r *audit.Record, e *Event) rank {
	revocation := r.Event == audit.EventRevoked || (e.Command() && r.SID+r.Subject+r.Owner != "")
	switch {
	case e.Logout():
		return rankLogout
	case r.Event == audit.EventUndelivered:
		return rankUndelivered
	case e.LateRetry:
		return rankLateRetry
	case r.Kind == string(refresh.EventReuse):
		return rankReuse
	case r.Kind == audit.KeysRevoke, r.Kind == audit.SessionsRevokeAll, revocation && r.JTI+r.SID+r.Subject == "":
		return rankWideRevocation
	case slices.Contains(OutageAlarms, r.Kind), revocation && r.Reason != "":
		return rankOutage
	case e.Command():
		return rankCommand
	}
	return rankAlarm
}

// allEvents returns the events to list, and describes those that do not fit.
func (c *Collector) allEvents() (all Events, omitted []string) {
	for i, name := range rankNames {
		list := &c.events[i]
		all = mergeRanked(maxEvents, &all, list)
		if list.Omitted > 0 {
			omitted = append(omitted, humanize.Plural(list.Omitted, name.singular, name.plural))
		}
	}
	return all, omitted
}

// mergeRanked trims lesser to the room that important leaves, and merges the two.
func mergeRanked[T interface{ at() time.Time }](limit int, important, lesser *Latest[T]) Latest[T] {
	important.trim(limit)
	lesser.trim(limit - len(important.Listed))
	all := Latest[T]{Listed: slices.Concat(important.Listed, lesser.Listed), Omitted: important.Omitted + lesser.Omitted}
	all.trim(limit) // only sorts, because the list is already within the limit
	return all
}
