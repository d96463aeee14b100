package transit_test

import (
	"crypto/sha256"
	"encoding/base64"
	"strconv"
	"testing"

	"signet/vaultkeys/transit"
)

// FuzzParseHMAC checks that every accepted input is the canonical encoding of 32 bytes.
func FuzzParseHMAC(f *testing.F) {
	mac := base64.StdEncoding.EncodeToString(make([]byte, sha256.Size))
	for _, seed := range []string{"vault:v1:" + mac, "vault:v2:" + mac, "vault:v1:" + mac + "\n", "vault:v1:", "vault:v01:" + mac, ""} {
		f.Add(seed, 1)
	}
	f.Fuzz(func(t *testing.T, text string, version int) {
		got, err := transit.ParseHMAC(text, version)
		if err != nil {
			return
		}
		if len(got) != sha256.Size {
			t.Fatalf("ParseHMAC returned %d bytes, want 32", len(got))
		}
		canonical := "vault:v" + strconv.Itoa(version) + ":" + base64.StdEncoding.EncodeToString(got)
		if text != canonical {
			t.Fatalf("accepted %q, a non-canonical form of %q", text, canonical)
		}
	})
}
