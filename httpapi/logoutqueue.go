package httpapi

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"signet/audit"
)

const (
	// maxUnverifiedLogouts bounds the queue, which anyone can fill with forged tokens. A longer token
	// than jws.MaxSize is rejected at once, so the tokens take at most 16 MiB.
	maxUnverifiedLogouts = 1000

	// staleLogoutAge is the age at which a logout gives way to any other. Otherwise one flood for
	// an issuer that is never repaired would fill the queue until a restart.
	staleLogoutAge = 24 * time.Hour
)

// An unverifiedLogout is a logout token that could be neither accepted nor rejected, because its
// issuer's entry is invalid, or its issuer's current keys are not known.
type unverifiedLogout struct {
	token   string
	origin  audit.Origin
	sender  netip.Prefix
	arrived time.Time
}

// senderOf returns the addresses that count as one sender with remote. An IPv6 host can use a whole /64.
func senderOf(remote string) netip.Prefix {
	addr, _ := netip.ParseAddr(remote) // all that have no address are one sender
	prefix, _ := addr.Prefix(min(addr.BitLen(), 64))
	return prefix
}

// A logoutQueue holds the unverified logouts. Without keys, only its sender tells a provider's token
// from a forged one, so the senders share a full queue equally. It is safe for concurrent use.
type logoutQueue struct {
	mu      sync.Mutex
	waiting []*unverifiedLogout // oldest first
}

// add queues u. If the queue is full, add drops and returns a stale logout, or else the newest one of
// the sender that has the most, which may be u.
func (q *logoutQueue) add(u *unverifiedLogout) (dropped *unverifiedLogout) {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.waiting = append(q.waiting, u)
	if len(q.waiting) <= maxUnverifiedLogouts {
		return nil
	}

	drop := 0
	if u.arrived.Sub(q.waiting[0].arrived) < staleLogoutAge {
		drop = q.mostExcessive()
	}
	dropped = q.waiting[drop]
	q.waiting = slices.Delete(q.waiting, drop, drop+1)
	return dropped
}

// mostExcessive returns the index of the newest logout among those of the senders that have the most.
// mu must be held.
func (q *logoutQueue) mostExcessive() (index int) {
	counts, most := map[netip.Prefix]int{}, 0
	for i, u := range q.waiting {
		counts[u.sender]++
		if counts[u.sender] >= most {
			index, most = i, counts[u.sender]
		}
	}
	return index
}

// all returns the waiting logouts, oldest first.
func (q *logoutQueue) all() []*unverifiedLogout {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Clone(q.waiting)
}

// remove takes u out of the queue, unless it has been dropped.
func (q *logoutQueue) remove(u *unverifiedLogout) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = slices.DeleteFunc(q.waiting, func(other *unverifiedLogout) bool { return other == u })
}
