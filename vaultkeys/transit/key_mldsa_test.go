//go:build go1.27

package transit_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"testing"

	"signet/signer"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
)

func TestMLDSAKeyInHybridPublicKey(t *testing.T) {
	t.Parallel()
	const size = 1952
	key := func(n int) string { return base64.StdEncoding.EncodeToString(make([]byte, n)) }
	for name, c := range map[string]struct {
		keyType        string
		public, hybrid int // lengths in bytes
		want           bool
	}{
		"hybrid_public_key": {"ml-dsa", 0, size, true},
		"public_key wins":   {"ml-dsa", size, 1, true},
		"too short":         {"ml-dsa", 0, size - 1, false},
		"too long":          {"ml-dsa", 0, size + 1, false},
		"a hybrid key":      {"hybrid", 0, size, false},
	} {
		var d transit.KeyData
		text := fmt.Appendf(nil, `{"type":%q,"parameter_set":"65","keys":{"1":{"public_key":%q,"hybrid_public_key":%q}}}`, c.keyType, key(c.public), key(c.hybrid))
		if err := json.Unmarshal(text, &d); err != nil {
			t.Fatal(err)
		}
		if _, err := vaultkeys.ParsePublic(signer.MLDSA65, 0, d.Keys["1"].PublicKey); (err == nil) != c.want {
			t.Errorf("%s: got %v, want success = %t", name, err, c.want)
		}
	}
}
