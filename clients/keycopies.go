package clients

import (
	"crypto"
	"slices"
	"strings"
)

// keyCopies recognizes key files and inline keys that hold the same keys. It reads each once.
type keyCopies map[KeySource]KeySource

// canonical returns a value that is equal for s and its copies. It is not a source to read from.
func (known keyCopies) canonical(s KeySource) KeySource {
	if found, ok := known[s]; ok {
		return found
	}
	known[s] = s

	keys, err := s.Read()
	if err != nil { // as for a URL
		return s
	}
	var names []string
	for _, key := range keys {
		thumbprint, _ := key.Thumbprint(crypto.SHA256) // cannot fail for keys from jws.ParseKeys
		names = append(names, string(thumbprint))
	}
	known[s] = KeySource{Set: strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), "")}
	return known[s]
}
