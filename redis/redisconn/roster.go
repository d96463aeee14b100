package redisconn

import (
	"cmp"
	"maps"
	"slices"
)

// A roster describes the Sentinels, according to their last responses. Their peer lists
// differ, because a Sentinel lists the dead predecessors of rescheduled peers until it is
// reset, and a Sentinel that has restarted lists only the peers that it has found since.
//
// The true number of Sentinels is therefore unknown. Too high a count can put a majority out of
// reach, and too low a count lets a minority decide, so each decision uses its own estimate:
//
//	most    ending a poll early, where too high a count only means waiting for more responses
//	listed  electing an address that only newcomers name, which may be an empty server
//	fewest  returning to a former primary, which must also be possible from behind NAT
//
// Always, fewest <= listed <= most.
type roster struct {
	addresses []string // where to poll; may contain duplicates
	longest   []string // the run IDs in the longest peer list

	// most and listed count the Sentinels by the longest and the shortest peer list. Neither
	// is less than the number of distinct configured Sentinels. Newcomers neither lower nor
	// raise listed. For example, if A lists B, C and a dead Sentinel, and B lists only A and C,
	// then most is 4 and listed is 3.
	most, listed int
	// fewest equals listed, or only counts the configured Sentinels if no peer has ever
	// responded. The peers' addresses are useless from behind NAT or a load balancer, where
	// counting them would rule out every failback.
	fewest int
}

// roster returns the configured Sentinels, the peers that have responded, and the peers that
// any of them listed.
func (d *sentinelDialer) roster() *roster {
	d.mu.Lock()
	defer d.mu.Unlock()

	d.forgetOtherGroups()
	r := &roster{}
	for _, address := range slices.Sorted(maps.Keys(d.views)) { // sorted to break ties consistently
		view := d.views[address]
		r.addresses = append(append(r.addresses, address), view.peers...)
		if len(view.peerIDs) > len(r.longest) {
			r.longest = view.peerIDs
		}
	}
	// If the Sentinels are reachable only through one service name, each response overwrites the
	// previous one. A newcomer's empty list would then make it seem to be the only Sentinel.
	if !d.peerReached && isTooShort(r.longest, d.lastPeers) {
		r.longest = d.lastPeers
	}

	shortest := len(r.longest)
	for _, view := range d.views {
		switch {
		case !r.isNewcomer(view):
			shortest = min(shortest, len(view.peerIDs))
		case d.lastShortest >= minPeers: // the others may list both the newcomer and the Sentinel that it replaced
			shortest = min(shortest, d.lastShortest)
		}
	}
	d.lastShortest = shortest

	ids, resolved := map[string]bool{}, map[string]bool{}
	for _, address := range d.options.Addrs {
		view := d.views[address]
		ids[cmp.Or(view.id, address)], resolved[view.remote] = true, true
	}
	// A Sentinel that is configured by name need not be polled by address too, and its
	// certificate may not allow that.
	r.addresses = slices.DeleteFunc(r.addresses, func(peer string) bool { return resolved[peer] })
	r.addresses = append(r.addresses, d.options.Addrs...)

	r.most, r.listed = max(len(r.longest)+1, len(ids)), max(shortest+1, len(ids)) // a Sentinel does not list itself
	r.fewest = len(ids)
	if d.peerReached {
		r.fewest = r.listed
	}
	return r
}

// isNewcomer reports whether a Sentinel has yet to meet the others: its peer list is shorter
// than the longest, and has at most one entry or shares none with that list. A newcomer names
// the primary of its initial configuration, which may be an empty server.
func (r *roster) isNewcomer(view sentinelView) bool {
	if isTooShort(view.peerIDs, r.longest) {
		return true
	}
	shared := func(id string) bool { return slices.Contains(r.longest, id) }
	return len(view.peerIDs) < len(r.longest) && !slices.ContainsFunc(view.peerIDs, shared)
}

// minPeers is the length from which a peer list shows that a Sentinel has met the others. One
// entry proves nothing, because Sentinels that restart together may keep their IDs.
const minPeers = 2

// isTooShort reports whether peers is shorter than both known and minPeers.
func isTooShort(peers, known []string) bool { return len(peers) < min(minPeers, len(known)) }

// forgetSilentPeers drops the last responses of the peers that no longer respond, so that a
// dead Sentinel is polled only while another lists it. d.turn must be held.
func (d *sentinelDialer) forgetSilentPeers() {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.views, func(address string, _ sentinelView) bool {
		s := d.sentinels[address]
		return !slices.Contains(d.options.Addrs, address) && (s == nil || s.failing.Load())
	})
}
