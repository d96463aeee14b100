package mackeys_test

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"

	"signet/testutil/expect"
	"signet/vaultkeys/vaulttest"
)

// The key has three versions, of which a replica has loaded those that before allows.
func TestWarningAboutMinEncryptionVersion(t *testing.T) {
	t.Parallel()
	type minimums = vaulttest.Minimums
	for name, c := range map[string]struct {
		before, after minimums
		wantRemedy    string // empty if there must be no warning
	}{
		"raised alone":                      {minimums{MinDec: 1}, minimums{MinDec: 1, MinEnc: 3}, "set min_encryption_version to 1"},
		"raised further than the other":     {minimums{MinDec: 1}, minimums{MinDec: 2, MinEnc: 3}, "set min_encryption_version to 2"},
		"raised together":                   {minimums{MinDec: 1}, minimums{MinDec: 3, MinEnc: 3}, ""},
		"only min_decryption_version":       {minimums{MinDec: 1}, minimums{MinDec: 3}, ""},
		"raised to match the other":         {minimums{MinDec: 3}, minimums{MinDec: 3, MinEnc: 3}, ""},
		"raised before the replica started": {minimums{MinDec: 1, MinEnc: 3}, minimums{MinDec: 1, MinEnc: 3}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t)
				f.vault.Rotate(macKey)
				f.vault.Rotate(macKey)
				f.vault.SetMinimums(macKey, c.before)
				f.load(t)

				f.vault.SetMinimums(macKey, c.after)
				f.load(t)
				f.load(t)

				log := f.log.String()
				if c.wantRemedy == "" {
					expect.Equal(t, "log", log, "")
					return
				}
				expect.Equal(t, "warnings", strings.Count(log, "level=WARN"), 1)
				if !strings.Contains(log, c.wantRemedy) {
					t.Errorf("got the log %q, want the remedy %q", log, c.wantRemedy)
				}
			})
		})
	}
}

// The warning's remedy must work without a restart.
func TestLoweringMinEncryptionVersionRestoresSecrets(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.load(t)
		first := f.secret(t, 1)
		f.vault.Rotate(macKey)
		f.vault.SetMinimums(macKey, vaulttest.Minimums{MinDec: 1, MinEnc: 2})
		f.load(t)
		f.wantNoSecret(t, 1)

		f.vault.SetMinimums(macKey, vaulttest.Minimums{MinDec: 1, MinEnc: 1})
		f.load(t)

		expect.Equal(t, "version 1 has its earlier secret", bytes.Equal(f.secret(t, 1), first), true)
	})
}

func TestReplacementCausesNoWarning(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.load(t)

		replaceKey(t, f.vault)
		f.load(t)

		f.wantNoSecret(t, 1)
		expect.Equal(t, "log", f.log.String(), "")
	})
}
