package clients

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
