package refresh

import "slices"

// Pipelined is the interface by which a store sends commands in shared round trips.
type Pipelined = pipelined

// WrapPipelined replaces the store's Pipelined by a wrapper around it. It must be called before the
// store is used. The wrapper gets each call together with its caller's context. Behind the wrapper
// several callers share a round trip, so a hook of the Redis client does not see whose command it is.
func (s *Store) WrapPipelined(wrap func(Pipelined) Pipelined) { s.pipelined = wrap(s.pipelined) }

// Reparse parses a token and encodes it again.
func Reparse(token string) (again string, ok bool) {
	p, ok := parse(token)
	if !ok {
		return "", false
	}
	return encode(slices.Concat(p.signed, p.mac)), true
}

// ReparseRecord parses a record and encodes it again. For a tombstone it returns only that revoked is true.
func ReparseRecord(text string) (again string, revoked, ok bool) {
	r, ok := parseRecord(text)
	if !ok || r.revoked {
		return "", ok, ok
	}
	return r.encode(), false, true
}
