package reconcile

import (
	"regexp"
	"slices"
	"strings"
	"time"
)

// These prefixes begin the IDs of findings that are not about one request, except for lasting
// conditions; see [exposureID]. Accept files hold the IDs, so the prefixes must not change.
const (
	anchorsPrefix = "anchors:"
	saltPrefix    = "salt:"
	jtiPrefix     = "jti:"
	tokenPrefix   = "token:"
)

var requestIDForm = regexp.MustCompile(`^[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}$`)

// IsRequestID reports whether id has the form of a Vault request's ID, unlike log_raw or jti:X.
func IsRequestID(id string) bool { return requestIDForm.MatchString(id) }

// DayOf returns the midnight that begins the day in a gap: or heads: ID.
func DayOf(id string) (midnight time.Time, ok bool) {
	for _, prefix := range []string{gapPrefix, headsPrefix} {
		if rest, found := strings.CutPrefix(id, prefix); found {
			date, _, _ := strings.Cut(rest, "T")
			midnight, err := time.Parse(time.DateOnly, date)
			return midnight, err == nil
		}
	}
	return time.Time{}, false
}

// A Scope names what an acceptance covers: one kind of finding, about one request, on one day. An
// empty Kind or Date matches any.
type Scope struct {
	ID   string // a [Finding.RequestID]
	Kind Kind
	Date string // YYYY-MM-DD in UTC
}

// ScopeOf returns the scope that accepts a finding on the day that contains at. It is only the ID
// for a permanent fact about a key, which every run would otherwise report again.
func ScopeOf(id string, kind Kind, at time.Time) Scope {
	if IsPermanent(id) {
		return Scope{ID: id}
	}
	return Scope{ID: id, Kind: kind, Date: dateOf(at)}
}

func dateOf(at time.Time) string { return at.UTC().Format(time.DateOnly) }

// IsPermanent reports whether id names a permanent fact about a key; see [Key.Exposures].
func IsPermanent(id string) bool {
	return slices.ContainsFunc([]Kind{Import, Restore, Backup, KeyConfig}, func(kind Kind) bool {
		return strings.HasPrefix(id, exposureID(kind, ""))
	})
}

// An Acceptance records who accepted a finding and why. Both fields are optional.
type Acceptance struct{ By, Reason string }

// Acceptances holds what auditors have approved.
type Acceptances map[Scope]Acceptance

// Find returns the narrowest acceptance of a finding on the day that contains at.
func (all Acceptances) Find(id string, kind Kind, at time.Time) (Acceptance, bool) {
	date := dateOf(at)
	for _, scope := range []Scope{{id, kind, date}, {ID: id, Date: date}, {ID: id}} {
		if a, ok := all[scope]; ok {
			return a, true
		}
	}
	return Acceptance{}, false
}

// indexAccepted sets c.acceptedDays.
func (c *Config) indexAccepted() {
	c.acceptedDays = map[string][]time.Time{}
	for scope := range c.Accepted {
		midnight, _ := time.Parse(time.DateOnly, scope.Date) // zero without a date
		c.acceptedDays[scope.ID] = append(c.acceptedDays[scope.ID], midnight)
	}
	for _, days := range c.acceptedDays {
		slices.SortFunc(days, time.Time.Compare)
	}
}

// mayAccept reports whether any acceptance names the ID. Such a request must stay out of aggregate
// findings, because an aggregate has the ID of its first request.
func (c *Config) mayAccept(id string) bool { return len(c.acceptedDays[id]) > 0 }

// accepts reports whether f is accepted on the day of its own time.
func (c *Config) accepts(f *Finding) bool {
	_, ok := c.Accepted.Find(f.RequestID, f.Kind, f.Time)
	return ok && f.CanBeAccepted()
}

// acceptanceOf returns the acceptance of a finding that counts against the audit period.
func (c *Config) acceptanceOf(f *Finding) (a Acceptance, ok bool) {
	const day = 24 * time.Hour
	if !f.CanBeAccepted() || !c.mayAccept(f.RequestID) {
		return a, false
	}
	a, ok = c.Accepted.Find(f.RequestID, f.Kind, f.Time)
	beforeEnd := func(at time.Time) bool { return c.Until.IsZero() || at.Before(c.Until) }

	// A finding without a time in the period, such as a misdated entry, is listed under the day that
	// was being checked.
	if f.Time.IsZero() || f.Time.Before(c.Since) || !beforeEnd(f.Time) {
		for _, midnight := range c.acceptedDays[f.RequestID] {
			if !ok && midnight.Add(day).After(c.Since) && beforeEnd(midnight) {
				a, ok = c.Accepted.Find(f.RequestID, f.Kind, midnight)
			}
		}
		return a, ok
	}

	// A finding that lasts, such as skipped checks, needs an acceptance for each of its days.
	for next := f.Time.Truncate(day).Add(day); ok && !next.After(f.Last) && beforeEnd(next); next = next.Add(day) {
		_, ok = c.Accepted.Find(f.RequestID, f.Kind, next)
	}
	return a, ok
}

// CanBeAccepted reports whether [Config.Accepted] applies to f. It does not if f is based only on
// a record, because anyone who can write records can choose its request ID.
func (f *Finding) CanBeAccepted() bool { return f.RequestID != "" && (f.Record == "" || f.Log != "") }

// CanBeAcceptedEarly reports whether f may be accepted before its day has ended. That needs an ID
// that covers one finished request in every later run, and a finding that no late line can explain:
// a change in Vault, or a signature that no replica can have requested.
//
// A replica's signature does not qualify, because a forgery looks the same until the records arrive.
// That includes a replica that runs with a person's Vault token.
func (f *Finding) CanBeAcceptedEarly() bool {
	oneRequest := IsRequestID(f.RequestID) && !f.noResponse && !f.held && !f.addsKey
	byPerson := f.Signer() == OtherSigner && !f.likeReplica
	return oneRequest && f.Kind.IndicatesMisuse() && (f.ConcernsConfiguration() || byPerson)
}

// Reach returns a statement of what a finding's ID accepts beyond that finding, or "" if it accepts
// nothing else. A day's result keeps little more than the kind and the ID, so a statement names its
// own condition.
func Reach(kind Kind, id string) string {
	switch {
	case id == "" || id == logRawID:
		return ""
	case IsPermanent(id):
		return "The ID of a permanent fact about a key accepts that fact in every later run. " +
			"Each logged request that causes it is still a finding."
	case strings.HasPrefix(id, saltPrefix) || kind == AuditDeviceChanged:
		return "Accepting a change of an audit device also accepts whatever Vault did not log during the change."
	case kind == Import || kind == Restore:
		return "If a request imported or restored a key under another name or mount, its ID also accepts every signature with that key, " +
			"by anyone, until the next import or restore. If the request named no key, that applies to every key in its mount except Signet's."
	}
	return ""
}
