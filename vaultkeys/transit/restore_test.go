package transit_test

import (
	"testing"
	"time"

	"signet/vaultkeys/lifecycle"
	"signet/vaultkeys/transit"
)

func TestRestoreDetector(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for next, want := range map[[3]int]bool{{4, 3, 2}: false, {5, 4, 3}: false, {3, 3, 2}: true, {4, 2, 2}: true, {4, 3, 1}: true} {
		var d transit.RestoreDetector
		for _, n := range [][3]int{{4, 3, 2}, next} {
			d.Observe(&transit.KeyData{Ring: lifecycle.Ring{Latest: n[0], MinEncryption: n[1], MinDecryption: n[2]}})
		}
		if got := d.Due(now); got != want || d.Due(now.Add(time.Hour)) {
			t.Errorf("versions %v: got due = %t, want %t and no second check", next, got, want)
		}
	}

	var d transit.RestoreDetector
	d.ReadFailed()
	d.Due(now)
	d.ReadFailed()
	if d.Due(now.Add(transit.RecheckInterval-1)) || !d.Due(now.Add(transit.RecheckInterval)) {
		t.Error("a second check was not postponed by exactly RecheckInterval")
	}
	d.ReadFailed()
	if !d.Due(now.Add(-time.Hour)) {
		t.Error("setting the clock back postponed a check")
	}
}
