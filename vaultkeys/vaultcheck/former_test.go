package vaultcheck_test

import (
	"testing"

	"signet/signer"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
)

func TestOwnKeyAmongFormerKeys(t *testing.T) {
	f := newFixture(t)
	var key transit.KeyData
	if _, err := f.vault.Read(t.Context(), "transit/keys/es", &key); err != nil {
		t.Fatal(err)
	}
	public, err := vaultkeys.ParsePublic(signer.ES256, 0, key.Keys["1"].PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	kid, err := vaultkeys.Thumbprint(public)
	if err != nil {
		t.Fatal(err)
	}

	f.cfg.FormerKeys = []signer.Key{{KID: "another"}}
	f.wantFindings(t)

	f.cfg.FormerKeys = []signer.Key{{KID: "another"}, {KID: kid}}
	f.wantFindings(t, "fail keys.former.file: contains one of Signet's own keys (kid "+kid)
}
