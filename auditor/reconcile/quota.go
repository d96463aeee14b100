package reconcile

// A quota limits a list, but admits the first item of each sender slightly beyond the limit.
// Otherwise a replica's lost records could fill the list, and accepting that loss would cover a
// forged signature that was only counted. The zero value is ready to use.
type quota[Sender comparable] struct{ admitted map[Sender]bool }

// admit reports whether to add an item to a list of the given length.
func (q *quota[Sender]) admit(from Sender, length, limit int) bool {
	if !q.admitted[from] {
		limit += limit / 40
	}
	if length >= limit {
		return false
	}
	if q.admitted == nil {
		q.admitted = map[Sender]bool{}
	}
	q.admitted[from] = true
	return true
}
