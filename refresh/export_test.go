package refresh

import "slices"

// Pipelined is the interface through which a store batches commands.
type Pipelined = pipelinedClient

// WrapPipelined replaces the store's Pipelined with a wrapper. Call it before using the
// store. Unlike a Redis client hook, which runs after batching, the wrapper has access to
// each caller's context.
func (s *Store) WrapPipelined(wrap func(Pipelined) Pipelined) { s.pipelined = wrap(s.pipelined) }

// Reparse parses and re-encodes a token.
func Reparse(token string) (encoded string, ok bool) {
	p, ok := parse(token)
	if !ok {
		return "", false
	}
	return encode(slices.Concat(p.signed, p.mac)), true
}

// ReparseRecord parses and re-encodes a session record. For a tombstone, it reports that
// the session is revoked and returns an empty string.
func ReparseRecord(text string) (encoded string, revoked, ok bool) {
	r, ok := parseRecord(text)
	if !ok || r.revoked {
		return "", ok, ok
	}
	return r.encode(), false, true
}

// WithGeneration returns a genuine token of the same session with the given generation.
func (s *Store) WithGeneration(token string, generation uint32) string {
	p, _ := parse(token)
	keys, _ := s.currentKeys()
	return mint(keys.token, keys.version, p.family, generation)
}
