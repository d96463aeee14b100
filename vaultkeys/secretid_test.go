package vaultkeys_test

import (
	"testing"
	"time"

	"signet/signer"
	"signet/vaultkeys"
)

// The alarm is raised if the SecretID will expire in less than a week. It clears after the
// replica logs in with a new SecretID. Each step builds on the previous one.
func TestSecretIDExpiryAlarm(t *testing.T) {
	t.Parallel()
	const week = 7 * 24 * time.Hour
	var expiry time.Time // zero if the SecretID never expires
	f := newFixture(t, func(c *vaultkeys.RingsConfig) { c.SecretIDExpiry = func() time.Time { return expiry } }, ring("es", signer.ES256))
	f.load(t)
	start := f.Now()
	firstExpiry := start.Add(week + time.Second)
	for _, step := range []struct {
		name    string
		elapsed time.Duration // since the start
		expiry  time.Time
		alarm   string
	}{
		{name: "no expiry", expiry: time.Time{}},
		{name: "a week before expiry", elapsed: time.Second, expiry: firstExpiry},
		{name: "less than a week before expiry", elapsed: time.Second + time.Nanosecond, expiry: firstExpiry, alarm: "secret_id_ends"},
		{name: "an hour later", elapsed: time.Hour, expiry: firstExpiry, alarm: "secret_id_ends"},
		{name: "after login with a new SecretID", elapsed: time.Hour, expiry: start.Add(10 * week)},
	} {
		expiry = step.expiry
		f.Advance(start.Add(step.elapsed).Sub(f.Now()))
		f.load(t)
		if got := f.alarmKinds(); got != step.alarm {
			t.Errorf("%s: alarms = %q, want %q", step.name, got, step.alarm)
		}
	}
}
