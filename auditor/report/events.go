package report

import (
	"slices"
	"strings"
	"time"

	"signet/audit"
)

// Events lists security events, commands and revocations. If there are too many, their [rank]
// decides which are listed, and then their time.
type Events = Latest[Event]

// An Event is a record that may need an auditor's review.
type Event struct {
	Time     time.Time `json:"time"`
	Kind     string    `json:"kind"`
	Replica  string    `json:"replica"`
	Seq      uint64    `json:"seq"`
	ClientID string    `json:"client_id,omitempty"`
	User     string    `json:"user,omitempty"` // OS user who ran a command
	Subject  string    `json:"sub,omitempty"`
	Owner    string    `json:"owner,omitempty"` // client whose sessions were revoked
	SID      string    `json:"sid,omitempty"`
	JTI      string    `json:"jti,omitempty"`
	Reason   string    `json:"reason,omitempty"`
	Count    int       `json:"count,omitempty"`

	// For a command, Reason is the error that it failed with, StatedReason is the value of
	// --reason, and DisplayName is that of the operator's Vault token.
	StatedReason string `json:"stated_reason,omitempty"`
	DisplayName  string `json:"display_name,omitempty"`

	// Counted is set for a confirmed revocation by subject or client. Other revocations record
	// no count, so their Count of zero means nothing.
	Counted   bool `json:"-"`
	LateRetry bool `json:"-"` // see [LateRetries]
}

// logoutTargets holds the values of the [Revoked] dimension that represent a routine
// logout.
var logoutTargets = []string{revokedToken, revokedSession, revokedSubject}

// Logout reports whether the event is a routine logout, in which a client revoked a token,
// a session, or all of a user's sessions.
func (e *Event) Logout() bool {
	target, ok := strings.CutPrefix(e.Kind, "revoked ")
	return e.Reason == "" && ok && slices.Contains(logoutTargets, target)
}

// These prefixes start the Kind of a CLI command and of a refresh token event.
const (
	commandPrefix = "signet "
	refreshPrefix = "refresh "
)

// Command reports whether the event records a CLI command.
func (e *Event) Command() bool { return strings.HasPrefix(e.Kind, commandPrefix) }

const maxEvents = 200

func (c *Collector) addEvent(r *audit.Record, kind string) {
	revocation := r.Event == audit.EventRevoked || r.Kind == audit.SessionsRevoke
	byOwner := r.Subject+r.Owner != "" && r.SID+r.JTI == ""

	e := Event{
		Time:         r.Time.UTC(),
		Kind:         truncate(kind),
		Replica:      truncate(r.Replica),
		Seq:          r.Seq,
		ClientID:     truncate(r.ClientID),
		User:         truncate(r.User),
		Subject:      truncate(r.Subject),
		Owner:        truncate(r.Owner),
		SID:          truncate(r.SID),
		JTI:          truncate(r.JTI),
		Reason:       truncate(r.Reason),
		Count:        r.Count,
		StatedReason: truncate(r.StatedReason()),
		DisplayName:  truncate(r.DisplayName),
		Counted:      revocation && byOwner && r.Reason == "",
		LateRetry:    isLateRetry(r),
	}
	c.events[rankOf(r, &e)].add(e, maxEvents)
}

func (e Event) at() time.Time { return e.Time }

// Latest holds the most recent items, in chronological order.
type Latest[T interface{ at() time.Time }] struct {
	Listed  []T `json:"listed"`
	Omitted int `json:"left_out"` // number of earlier items that are not listed
}

// Len returns the number of items, listed or not.
func (l *Latest[T]) Len() int { return len(l.Listed) + l.Omitted }

// add appends an item. To amortize the cost of sorting, it lets the list grow to twice the limit
// before trimming it.
func (l *Latest[T]) add(item T, limit int) {
	l.Listed = append(l.Listed, item)
	if len(l.Listed) > 2*limit {
		l.trim(limit)
	}
}

// trim sorts the items and keeps only the latest ones, up to the limit. It copies those to
// a new slice so that the discarded items can be garbage collected.
func (l *Latest[T]) trim(limit int) {
	slices.SortStableFunc(l.Listed, func(a, b T) int { return a.at().Compare(b.at()) })
	removed := max(0, len(l.Listed)-limit)
	l.Listed = append([]T{}, l.Listed[removed:]...)
	l.Omitted += removed
}
