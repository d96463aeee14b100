package mackeys_test

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/vaultkeys/transit"
)

// A restore and a rotation give version 2 new key material. In between, one read either fails
// or returns the restored key.
func TestSecretIsDerivedAgainAfterRestore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, sealed := range []bool{true, false} {
			f := newFixture(t)
			backup := f.vault.Backup(macKey)
			f.vault.Rotate(macKey)
			f.load(t)
			lost := f.secret(t, 2)

			f.vault.Restore(macKey, backup)
			f.vault.Seal(sealed)
			_ = f.keys.Load(t.Context())
			f.vault.Seal(false)
			f.vault.Rotate(macKey)
			f.load(t)
			if bytes.Equal(f.secret(t, 2), lost) || !strings.Contains(f.log.String(), "alarm=key_changed") {
				t.Errorf("sealed = %t: want a new secret and an alarm:\n%s", sealed, f.log)
			}
		}
	})
}

func TestUnreliableVaultCausesFewDerivations(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		for start, sealed := time.Now(), false; time.Since(start) < 3*transit.RecheckInterval; sealed = !sealed {
			f.vault.Seal(sealed)
			_ = f.keys.Load(t.Context())
		}
		derivations, records := f.vault.Calls("write", "transit/hmac/"+macKey), len(f.records.Take(t))
		if derivations != 4 || records != 4 || f.errorLines() > 0 {
			t.Errorf("got %d derivations and %d records, want 4 of each and no alarm:\n%s", derivations, records, f.log)
		}
	})
}
