package vaultkeys_test

import (
	"testing"
	"time"

	"signet/signer"
	"signet/vaultkeys"
)

// The secret id of the login to Vault ends at some time. The alarm begins when less than a week is
// left. It ends when the process has logged in with another secret id.
//
// Each step goes on from the state after the one before it.
func TestSecretIDEnds(t *testing.T) {
	t.Parallel()
	const week = 7 * 24 * time.Hour
	var ends time.Time // when the secret id of the present login ends; zero = never
	f := newFixture(t, func(c *vaultkeys.RingsConfig) { c.SecretIDExpiry = func() time.Time { return ends } }, ring("es", signer.ES256))
	f.load(t)
	start := f.Now()
	firstEnd := start.Add(week + time.Second)
	for _, step := range []struct {
		name  string
		after time.Duration // since the start
		ends  time.Time     // when the secret id ends
		alarm string
	}{
		{name: "a secret id that does not end", ends: time.Time{}},
		{name: "a week before the end", after: time.Second, ends: firstEnd},
		{name: "less than a week before the end", after: time.Second + time.Nanosecond, ends: firstEnd, alarm: "secret_id_ends"},
		{name: "an hour later", after: time.Hour, ends: firstEnd, alarm: "secret_id_ends"},
		{name: "after a login by another secret id", after: time.Hour, ends: start.Add(10 * week)},
	} {
		ends = step.ends
		f.Advance(start.Add(step.after).Sub(f.Now()))
		f.load(t)
		if got := f.alarmKinds(); got != step.alarm {
			t.Errorf("%s: alarms %q, want %q", step.name, got, step.alarm)
		}
	}
}
