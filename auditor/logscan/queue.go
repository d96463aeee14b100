package logscan

// A Queue is an insertion-ordered map. The zero value is an empty queue.
type Queue[K comparable, V any] struct {
	byKey map[K]*element[K, V]
	root  *element[K, V] // sentinel; root.next is the oldest element and root.prev is the newest
	free  *element[K, V] // deleted elements, reused by Add
}

type element[K comparable, V any] struct {
	key        K
	value      V
	prev, next *element[K, V]
}

// Get returns the value of key, or nil if key is absent.
func (q *Queue[K, V]) Get(key K) *V {
	if e := q.byKey[key]; e != nil {
		return &e.value
	}
	return nil
}

// Add inserts key, which must not already be present, and returns a pointer to its value
// for the caller to fill in. The value is not necessarily zero. It may be left over from a
// deleted key, which allows the caller to reuse its memory.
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

// Set sets the value of key. An existing key keeps its position.
func (q *Queue[K, V]) Set(key K, value V) {
	v := q.Get(key)
	if v == nil {
		v = q.Add(key)
	}
	*v = value
}

// Delete removes key, if present.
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

// Oldest returns the oldest key in the queue and its value. The value is nil if the queue
// is empty.
func (q *Queue[K, V]) Oldest() (key K, value *V) {
	if len(q.byKey) == 0 {
		return key, nil
	}
	return q.root.next.key, &q.root.next.value
}

// Len returns the number of keys.
func (q *Queue[K, V]) Len() int { return len(q.byKey) }
