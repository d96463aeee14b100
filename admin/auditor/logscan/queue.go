package logscan

// Queue is a map that keeps the order in which its keys were added. The zero value is empty.
type Queue[K comparable, V any] struct {
	byKey map[K]*element[K, V]
	root  *element[K, V] // has no key: root.next is the oldest element, and root.prev the newest
	free  *element[K, V] // deleted elements, whose memory Add uses again
}

type element[K comparable, V any] struct {
	key        K
	value      V
	prev, next *element[K, V]
}

// Get returns nil if the key is not in the queue.
func (q *Queue[K, V]) Get(key K) *V {
	if e := q.byKey[key]; e != nil {
		return &e.value
	}
	return nil
}

// Add adds a key that is not in the queue, and returns its value for the caller to fill. The value may be that of a
// deleted key, so that the caller can use its memory again.
func (q *Queue[K, V]) Add(key K) *V {
	if q.byKey == nil {
		q.byKey = map[K]*element[K, V]{}
		q.root = &element[K, V]{}
		q.root.prev = q.root
		q.root.next = q.root
	}
	e := q.free
	if e == nil {
		e = &element[K, V]{}
	} else {
		q.free = e.next
	}
	e.key = key
	e.prev = q.root.prev
	e.next = q.root
	e.prev.next = e
	e.next.prev = e
	q.byKey[key] = e
	return &e.value
}

// Set sets the value of a key. The key keeps its place if it is in the queue already.
func (q *Queue[K, V]) Set(key K, value V) {
	v := q.Get(key)
	if v == nil {
		v = q.Add(key)
	}
	*v = value
}

// Delete does nothing if the key is not in the queue.
func (q *Queue[K, V]) Delete(key K) {
	e := q.byKey[key]
	if e == nil {
		return
	}
	delete(q.byKey, key)
	e.prev.next = e.next
	e.next.prev = e.prev
	e.next = q.free
	q.free = e
}

// Oldest returns the key that was added first, and its value; nil if the queue is empty.
func (q *Queue[K, V]) Oldest() (key K, value *V) {
	if len(q.byKey) == 0 {
		return key, nil
	}
	return q.root.next.key, &q.root.next.value
}

// Len returns the number of keys.
func (q *Queue[K, V]) Len() int { return len(q.byKey) }

// Seen is a set that remembers at least the last half million keys that were added. It finds lines that come more than
// once: files overlap, a log shipper may deliver a line again, and two audit devices both log every request. The zero
// value is empty.
type Seen struct{ newer, older map[uint64]struct{} }

// maxSeen is the number of keys in each of the two maps of a Seen. When newer is full, older is emptied and takes its
// place.
const maxSeen = 1 << 19

// Has reports whether a key was added.
func (s *Seen) Has(key uint64) bool {
	_, newer := s.newer[key]
	_, older := s.older[key]
	return newer || older
}

// Add reports whether the key had been added before.
func (s *Seen) Add(key uint64) (again bool) {
	if s.Has(key) {
		return true
	}
	if len(s.newer) >= maxSeen {
		s.newer, s.older = s.older, s.newer
		clear(s.newer)
	}
	if s.newer == nil {
		s.newer = map[uint64]struct{}{}
	}
	s.newer[key] = struct{}{}
	return false
}
