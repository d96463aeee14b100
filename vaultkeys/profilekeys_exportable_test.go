package vaultkeys_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaulttest"
)

func TestProfileKeyIsReread(t *testing.T) {
	t.Parallel()
	failWith := func(err error) func(*vaulttest.Fake) {
		return func(v *vaulttest.Fake) { v.Fail(func(_, _ string) error { return err }) }
	}

	for name, c := range map[string]struct {
		change func(*vaulttest.Fake)
		err    error
		alarms []string
	}{
		"exportable": {
			change: func(v *vaulttest.Fake) { v.SetFlags("app", vaulttest.KeyFlags{Exportable: true}) },
			err:    signer.ErrUnavailable,
			alarms: []string{"jwt_key_unusable", "misconfigured"},
		},
		"deleted":              {change: failWith(vaultapi.ErrNotFound), err: signer.ErrUnavailable, alarms: []string{"jwt_key_unusable"}},
		"Vault is unavailable": {change: failWith(vaultapi.ErrUnavailable)},
		"Vault is sealed":      {change: failWith(vaultapi.ErrSealed)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t, nil)
				f.vault.CreateKey("app", "ecdsa-p256")
				keys := vaultkeys.NewProfileKeys(f.rings, []signer.Profile{{Name: "bot", Key: "app", Version: 1, Algorithm: signer.ES256}})
				go func() { _ = keys.Run(t.Context(), refreshInterval) }()
				synctest.Wait()
				wantProfileError(t, keys, "bot", nil)

				c.change(f.vault)
				time.Sleep(2 * refreshInterval)
				synctest.Wait()

				wantProfileError(t, keys, "bot", c.err)
				var kinds []string
				for _, alarm := range keys.Alarms() {
					kinds = append(kinds, alarm.Kind)
				}
				expect.Equal(t, "alarms", kinds, c.alarms)
				expect.Equal(t, "misconfigured was counted", f.alarmCount(t, "app", "misconfigured") > 0, slices.Contains(c.alarms, "misconfigured"))
			})
		})
	}
}
