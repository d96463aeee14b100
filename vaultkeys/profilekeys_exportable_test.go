package vaultkeys_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaulttest"
)

// A replica does not reread a profile's key while that key signs. docs/security.md states this
// limit.
func TestExportableProfileKeySignsUntilRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		vault := vaulttest.New(nil)
		vault.CreateKey("app", "ecdsa-p256")
		start := func() *vaultkeys.ProfileKeys {
			keys := vaultkeys.NewProfileKeys(newSynctestRings(vault), []signer.Profile{{Name: "bot", Key: "app", Version: 1, Algorithm: signer.ES256}})
			go func() { _ = keys.Run(t.Context(), time.Hour) }()
			synctest.Wait()
			return keys
		}
		running := start()

		vault.SetFlags("app", vaulttest.KeyFlags{Exportable: true})
		time.Sleep(2 * publishDelay)

		if _, err := running.SigningKey("bot"); err != nil {
			t.Errorf("SigningKey before a restart: %v", err)
		}
		expect.Equal(t, "alarms before a restart", len(running.Alarms()), 0)

		restarted := start()
		if _, err := restarted.SigningKey("bot"); !errors.Is(err, transit.ErrMisconfigured) {
			t.Errorf("SigningKey after a restart: got %v, want ErrMisconfigured", err)
		}
		expect.Equal(t, "alarms after a restart", len(restarted.Alarms()), 1)
	})
}
