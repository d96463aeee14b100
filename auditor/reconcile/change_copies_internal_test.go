package reconcile

import (
	"testing"
	"time"

	"signet/auditor/vaultlog"
	"signet/vaultkeys/vaulttest"
)

// If there is no public key to compare, as with an HMAC key, isCopy's result is
// inconclusive.
func TestIsCopy(t *testing.T) {
	t.Parallel()
	vault := vaulttest.New(time.Now)
	vault.CreateKey("es", "ecdsa-p256")
	vault.CreateKey("another", "ecdsa-p256")
	vault.CreateKey("hmac", "hmac")
	cfg := Config{
		Vault:  vault,
		Filter: vaultlog.Filter{Mount: "transit"},
		Keys:   []Key{{Name: "es"}, {Name: "hmac", HMAC: true}},
	}

	for name, c := range map[string]struct {
		mount, key            string
		wantCopied, wantKnown bool
	}{
		"Signet's own key":              {key: "es", wantCopied: true, wantKnown: true},
		"another key":                   {key: "another", wantKnown: true},
		"a key without a public key":    {key: "hmac"},
		"a deleted key":                 {key: "gone"},
		"a key in a missing mount":      {mount: "elsewhere/", key: "es"},
		"a restore with no key name":    {wantCopied: true, wantKnown: true},
		"no key name, in another mount": {mount: "elsewhere/"},
	} {
		copied, known := cfg.isCopy(t.Context(), foreignKey{mount: c.mount, key: c.key})
		if copied != c.wantCopied || known != c.wantKnown {
			t.Errorf("%s: got copied %t, known %t; want %t, %t", name, copied, known, c.wantCopied, c.wantKnown)
		}
	}
}
