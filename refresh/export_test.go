package refresh

import "slices"

// Pipelined is the interface through which a store batches commands.
type Pipelined = pipelined

// WrapPipelined wraps the store's Pipelined, and must be called before the store is used.
// Unlike a Redis client hook, which runs after batching, the wrapper sees each caller's
// context.
func (s *Store) WrapPipelined(wrap func(Pipelined) Pipelined) { s.pipelined = wrap(s.pipelined) }

// Reparse parses and re-encodes a token.
func Reparse(token string) (encoded string, ok bool) {
	p, ok := parse(token)
	if !ok {
		return "", false
	}
	return encode(slices.Concat(p.signed, p.mac)), true
}

// ReparseRecord parses and re-encodes a record. For a tombstone it only reports revoked.
func ReparseRecord(text string) (encoded string, revoked, ok bool) {
	r, ok := parseRecord(text)
	if !ok || r.revoked {
		return "", ok, ok
	}
	return r.encode(), false, true
}
