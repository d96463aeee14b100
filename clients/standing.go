package clients

// A Standing says whether the operator still admits a client.
type Standing int

// The standings of a client.
const (
	Active    Standing = iota
	Withdrawn          // disabled or removed
	Unclear            // its entry is invalid, or may be in a file that cannot be read
)

// Standing returns the standing of the client with the given ID.
func (r *Registry) Standing(id string) Standing {
	current := r.freshSnapshot()
	c, known := current.knownClients[id]
	switch {
	case known && c.Rejected:
		return Unclear
	case known && c.Disabled:
		return Withdrawn
	case known:
		return Active
	case current.incomplete || current.rejectedWords[id]:
		return Unclear
	}
	return Withdrawn
}
