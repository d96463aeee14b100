package logscan

import "hash/maphash"

// A RecentSet is a set that retains at least the 500,000 most recently added keys. It is
// used to detect duplicate lines, which are caused by overlapping files, log shipper
// retries and multiple audit devices. The zero value is an empty set.
type RecentSet struct{ newer, older keySet }

// maxSeen is the capacity of each half of a [RecentSet]. When the newer half is full, it
// replaces the older one.
const maxSeen = 1 << 19

// Has reports whether key is in the set.
func (s *RecentSet) Has(key uint64) bool { return s.newer.has(key) || s.older.has(key) }

// Add inserts key and reports whether it was already present.
func (s *RecentSet) Add(key uint64) (dup bool) {
	if s.Has(key) {
		return true
	}
	if s.newer.size >= maxSeen {
		clear(s.older.slots)
		s.newer, s.older = keySet{slots: s.older.slots}, s.newer
	}
	s.newer.add(key)
	return false
}

// A keySet is a hash table with linear probing. A map would take three times the memory, and
// thereby most of the nightly job's limit.
type keySet struct {
	slots   []uint64 // zero if free; at most two thirds are used
	hasZero bool
	size    int
}

var keySeed = maphash.MakeSeed()

// slot returns the slot that holds key, or else the free one where it belongs.
func (s *keySet) slot(key uint64) *uint64 {
	for i := maphash.Comparable(keySeed, key); ; i++ {
		if slot := &s.slots[i%uint64(len(s.slots))]; *slot == key || *slot == 0 {
			return slot
		}
	}
}

func (s *keySet) has(key uint64) bool {
	if key == 0 {
		return s.hasZero
	}
	return s.size > 0 && *s.slot(key) == key
}

// add inserts key, which must not already be present.
func (s *keySet) add(key uint64) {
	s.size++
	if old := s.slots; 3*s.size > 2*len(old) {
		s.slots = make([]uint64, max(3, 2*len(old)))
		for _, k := range old {
			*s.slot(k) = k
		}
	}
	*s.slot(key) = key
	s.hasZero = s.hasZero || key == 0
}
