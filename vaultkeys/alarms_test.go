package vaultkeys_test

import (
	"strings"
	"testing"
	"time"

	"signet/signer"
	"signet/vaultkeys"
	"signet/vaultkeys/vaulttest"
)

// wantAlarms checks the active alarms against kinds, a space-separated list sorted by ring
// and then by kind.
func (f *fixture) wantAlarms(t *testing.T, kinds string) {
	t.Helper()
	if got := f.alarmKinds(); got != kinds {
		t.Fatalf("alarms = %q, want %q\n%s", got, kinds, f.log)
	}
}

func TestAlarmsForOngoingConditions(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil, ring("es", signer.ES256), ring("other", signer.ES256))
	f.load(t)
	f.wantAlarms(t, "")

	for range 2 {
		since := f.Now()
		f.vault.SetFlags("es", vaulttest.KeyFlags{DeletionAllowed: true})
		f.vault.Skew(time.Minute)
		f.load(t)
		f.Advance(time.Hour)

		f.load(t)
		f.wantAlarms(t, "clock_skew deletion_allowed clock_skew") // the second clock_skew is for ring "other"
		for _, a := range f.rings.Alarms() {
			if want := (vaultkeys.Alarm{Ring: a.Ring, Kind: a.Kind, Since: since}); a != want {
				t.Errorf("alarm = %+v, want %+v", a, want)
			}
		}

		f.vault.SetFlags("es", vaulttest.KeyFlags{})
		f.vault.Skew(0)
		f.load(t)
		f.wantAlarms(t, "")
	}

	if n := strings.Count(f.log.String(), "alarm=deletion_allowed"); n != 2 {
		t.Errorf("alarm was logged %d times, want once per occurrence\n%s", n, f.log)
	}
}

// Ring "other" starts to use the same key as ring "es" and is then given a new key. It
// keeps publishing the duplicate key until the last token signed with that key expires, so
// the duplicate_key alarm stays active until then. Each key replacement also raises
// key_changed.
func TestDuplicateKeyAlarm(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil, ring("es", signer.ES256), ring("other", signer.ES256))
	f.load(t)
	f.vault.Restore("other", f.vault.Backup("es"))
	f.load(t)
	f.wantAlarms(t, "duplicate_key key_changed")
	f.vault.CreateKey("other", "ecdsa-p256")
	f.load(t)
	f.wantAlarms(t, "duplicate_key key_changed key_changed")
	f.Advance(maxTTL)
	f.load(t)
	f.wantAlarms(t, "key_changed key_changed")
}

func TestAlarmsAfterFailedReads(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil, ring("es", signer.ES256), ring("other", signer.ES256))
	f.load(t)
	f.vault.SetFlags("es", vaulttest.KeyFlags{Exportable: true})
	_ = f.rings.Load(t.Context()) // fails because "es" is exportable
	f.wantAlarms(t, "misconfigured")

	// While Vault is sealed, the rings go stale after half of publishDelay.
	f.vault.Seal(true)
	f.Advance(publishDelay)
	_ = f.rings.Load(t.Context())
	f.wantAlarms(t, "misconfigured stale stale")

	// The exportable flag cannot be unset, so recreate the key.
	f.vault.Seal(false)
	f.vault.CreateKey("es", "ecdsa-p256")
	f.load(t)
	f.wantAlarms(t, "key_changed")
}

func TestOneTimeAlarms(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil)
	f.vault.Rotate("es")
	f.load(t)
	wantAlarm := vaultkeys.Alarm{Ring: "es", Kind: "version_vanished", Version: 2, KID: esKID(t, f, 2), Since: f.Now()}
	f.vault.Hide("es", 2, true)
	f.load(t)
	f.Advance(maxTTL + time.Hour - time.Nanosecond)
	f.load(t)
	if got := f.rings.Alarms(); len(got) != 1 || got[0] != wantAlarm {
		t.Fatalf("alarms = %+v, want %+v", got, wantAlarm)
	}
	f.Advance(time.Nanosecond)
	f.wantAlarms(t, "")

	// Version 2 reappears, then goes missing again.
	f.vault.Hide("es", 2, false)
	f.load(t)
	f.vault.Hide("es", 2, true)
	f.load(t)
	wantAlarm.Since = f.Now()
	if got := f.rings.Alarms(); len(got) != 1 || got[0] != wantAlarm {
		t.Fatalf("second occurrence: alarms = %+v, want %+v", got, wantAlarm)
	}
	if n := strings.Count(f.log.String(), "alarm=version_vanished"); n != 2 {
		t.Fatalf("alarm was logged %d times, want twice\n%s", n, f.log)
	}
}

// Reading the ring must not clear an alarm raised by a keeper.
func TestKeeperAlarmSurvivesReads(t *testing.T) {
	t.Parallel()
	f := newFixture(t, nil)
	f.load(t)
	f.rings.RaiseAlarm(vaultkeys.RingEvent{Ring: "es", Kind: vaultkeys.AlarmMinimumsLowered})
	f.load(t)
	f.wantAlarms(t, "minimums_lowered")
	f.Advance(maxTTL + time.Hour)
	f.wantAlarms(t, "")
	if n := f.alarmCount(t, "es", "minimums_lowered"); n != 1 {
		t.Errorf("alarm count = %v, want 1", n)
	}
}

func TestKeyChangedRemedySaysWhomItStops(t *testing.T) {
	t.Parallel()
	alarm := vaultkeys.Alarm{Ring: "es", Kind: "key_changed"}
	if remedy := alarm.Finding().Remedy; !strings.Contains(remedy, "renamed deployment loses its sessions") {
		t.Errorf("got the remedy %q, want it to say what a new name costs", remedy)
	}
}

func TestEveryAlarmHasFinding(t *testing.T) {
	t.Parallel()
	kindByProblem := map[string]string{}
	for _, kind := range vaultkeys.AlarmKinds() {
		f := vaultkeys.Alarm{Kind: kind}.Finding()
		if f.Problem == "" || f.Remedy == "" {
			t.Errorf("%s: problem = %q, remedy = %q; want both set", kind, f.Problem, f.Remedy)
		}
		if other, taken := kindByProblem[f.Problem]; taken {
			t.Errorf("%s and %s have the same problem text", kind, other)
		}
		kindByProblem[f.Problem] = kind
	}
}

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
