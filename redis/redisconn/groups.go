package redisconn

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"
)

// splitDelay is how long the configured addresses must seem to lead to different groups before
// that is reported. When one of three Sentinels returns with a new run ID, the other two have no
// peer in common until both have met it, which takes about two seconds, and have responded again.
const splitDelay = 10 * time.Second

// inOtherGroup reports whether v and other belong to separate deployments of Sentinels. Two
// members of a group both list a third, unless one of them has yet to meet the others.
func (v sentinelView) inOtherGroup(other sentinelView) bool {
	shared := func(id string) bool { return slices.Contains(other.peerIDs, id) }
	return len(v.peerIDs) >= minPeers && len(other.peerIDs) >= minPeers && !slices.ContainsFunc(v.peerIDs, shared)
}

// entryPoints returns the configured addresses that show which group Signet is meant to follow,
// because they respond and have met their peers. d.mu must be held.
func (d *sentinelDialer) entryPoints() []string {
	return slices.DeleteFunc(slices.Clone(d.options.Addrs), func(address string) bool {
		view := d.views[address]
		return view.remote == "" || len(view.peerIDs) < minPeers
	})
}

// forgetOtherGroups drops the responses of every group to which no entry point leads, as after
// a name has moved. Each group would otherwise have its own majority. d.mu must be held.
func (d *sentinelDialer) forgetOtherGroups() {
	entries := d.entryPoints()
	maps.DeleteFunc(d.views, func(_ string, view sentinelView) bool {
		leadsToView := func(entry string) bool { return !view.inOtherGroup(d.views[entry]) }
		return len(entries) > 0 && !slices.ContainsFunc(entries, leadsToView)
	})
}

// followNames reconnects to each configured address once a minute, because an open connection
// outlasts a change in DNS or to a Kubernetes Service. It does nothing if a single Sentinel
// decides, as behind NAT, because the next one behind that name may have missed a failover.
// d.turn must be held.
func (d *sentinelDialer) followNames(ctx context.Context, all *roster) {
	if all.fewest == 1 || time.Since(d.followed) < defaultHostnamePoll {
		return
	}
	d.followed = time.Now()
	for _, address := range d.options.Addrs {
		go d.reconnect(ctx, address)
	}
}

// reconnect replaces the client for address with a new one, but only after that has answered a
// query. The old connection therefore outlasts a DNS outage or a change of password.
func (d *sentinelDialer) reconnect(ctx context.Context, address string) {
	spare := d.connect(ctx, address)
	if _, err := spare.query(ctx, d.options.MasterName); err == nil {
		d.turn <- struct{}{}
		if old := d.sentinels[address]; old != nil { // nil if the dialer has become idle
			d.sentinels[address], spare = spare, old
		}
		<-d.turn
	}
	spare.close()
}

// checkOneGroup returns an error if the configured addresses have led to different groups for
// splitDelay. No vote can settle that, because a command decides before all of them have
// responded. d.turn must be held.
func (d *sentinelDialer) checkOneGroup() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	entries := d.entryPoints()
	for i, a := range entries {
		for _, b := range entries[i+1:] {
			if !d.views[a].inOtherGroup(d.views[b]) {
				continue
			}
			if d.splitSince = cmp.Or(d.splitSince, time.Now()); time.Since(d.splitSince) < splitDelay {
				return nil
			}
			return fmt.Errorf("%s and %s have no peer in common", a, b)
		}
	}
	d.splitSince = time.Time{}
	return nil
}
