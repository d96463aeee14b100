package keyscmd

import (
	"testing"
	"time"

	"signet/admin/keyadmin"
	"signet/vaultkeys/lifecycle"
)

// TestAgeText writes the age of versions that exceed different limits. The text must have the mark
// of that limit.
func TestAgeText(t *testing.T) {
	const day = 24 * time.Hour
	for over, want := range map[lifecycle.AgeLimit]string{
		lifecycle.NoLimit:             "2d of 1d",
		lifecycle.RotationPeriodLimit: "2d of 1d !",
		lifecycle.CryptoperiodLimit:   "2d of 1d !!",
	} {
		v := keyadmin.VersionListing{Age: new(keyadmin.Seconds(2 * day)), Over: over}
		if got := ageText(&v, keyadmin.Seconds(day)); got != want {
			t.Errorf("%q: %s, want %s", over, got, want)
		}
	}
}
