package clients

// This file merges the clients files into one snapshot, according to these rules:
//
//   - If a file becomes unreadable, its previous contents stay in effect.
//   - A rejected entry, including one that loses a conflict, falls back to its last valid
//     version from the same file; see rejected.go.
//   - Client IDs and secrets must be unique, and entries that share one are in conflict.
//     Identical entries in several files are treated as a single entry.
//   - In a conflict, the entry that previously owned the ID or secret wins, so that a new
//     file cannot take over a client.
//   - If one of several identical active entries is edited, the edited entry wins, so that
//     a stale copy of the file cannot block the edit.
//   - If a conflict has no winner, as is always the case at startup, none of the
//     conflicting entries is active.
//   - A client may reference an issuer in any file. An issuer that is defined in the
//     client's own file takes precedence.

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// fingerprintOf returns a hash of the clients, so that operators can see whether replicas
// have the same client configuration.
func fingerprintOf(clients map[string]*Client) uint32 {
	sum := sha256.New()
	for _, id := range slices.Sorted(maps.Keys(clients)) {
		sum.Write([]byte(describe(clients[id]) + "\n"))
	}
	return binary.BigEndian.Uint32(sum.Sum(nil))
}

// describe returns the text form of c from which the fingerprint is computed; see [Client].
func describe(c *Client) string {
	var fields []string
	for field, value := range reflect.ValueOf(*c).Fields() {
		if field.Tag.Get("fingerprint") == "omitzero" && value.IsZero() {
			continue
		}
		name := cmp.Or(field.Tag.Get("fingerprintName"), field.Name)
		fields = append(fields, fmt.Sprintf("%s:%+v", name, value))
	}
	return "{" + strings.Join(fields, " ") + "}"
}
