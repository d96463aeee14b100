package reconcile

import (
	"testing"
	"time"

	"signet/admin/auditor/vaultlog"
	"signet/vaultkeys/vaulttest"
)

// TestPublicKeys: where Vault shows no public key to compare, as of an HMAC key, it must not be known that the key is no
// copy.
func TestPublicKeys(t *testing.T) {
	t.Parallel()
	vault := vaulttest.New(time.Now)
	vault.CreateKey("es", "ecdsa-p256")
	vault.CreateKey("another", "ecdsa-p256")
	vault.CreateKey("hmac", "hmac")
	cfg := Config{
		Vault:    vault,
		Interest: vaultlog.Interest{Mount: "transit"},
		Keys:     []Key{{Name: "es"}, {Name: "hmac", HMAC: true}},
	}
	for name, c := range map[string]struct {
		mount, key            string
		wantCopied, wantKnown bool
	}{
		"the ring itself":              {key: "es", wantCopied: true, wantKnown: true},
		"another key":                  {key: "another", wantKnown: true},
		"a key without a public key":   {key: "hmac"},
		"a key that is gone":           {key: "gone"},
		"a key in an engine not there": {mount: "elsewhere/", key: "es"},
		"a restore without a name":     {wantCopied: true, wantKnown: true},
		"the same in another engine":   {mount: "elsewhere/"},
	} {
		copied, known := cfg.isCopy(t.Context(), foreignKey{mount: c.mount, key: c.key})
		if copied != c.wantCopied || known != c.wantKnown {
			t.Errorf("%s: copied %t, known %t; want %t, %t", name, copied, known, c.wantCopied, c.wantKnown)
		}
	}
}
