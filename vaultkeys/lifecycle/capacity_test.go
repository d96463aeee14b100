package lifecycle_test

import (
	"testing"

	"signet/signer"
	"signet/vaultkeys/lifecycle"
)

func TestMaxVersions(t *testing.T) {
	for _, algorithm := range signer.Algorithms() {
		for _, bits := range []int{0, 2048, 3072, 4096} {
			ring := lifecycle.RingConfig{Algorithm: algorithm, RSABits: bits}
			if ring.MaxVersions() < 80 {
				t.Errorf("%s with %d bits: MaxVersions() = %d, want at least 80", algorithm, bits, ring.MaxVersions())
			}
		}
	}
}

func TestNumStored(t *testing.T) {
	for _, c := range []struct {
		ring lifecycle.Ring
		want int
	}{
		{lifecycle.Ring{Latest: 1}, 1},
		{lifecycle.Ring{Latest: 90, MinDecryption: 89, MinEncryption: 89}, 90},
		{lifecycle.Ring{Latest: 90, MinDecryption: 89, MinEncryption: 89, MinAvailable: 81}, 10},
	} {
		if got := c.ring.NumStored(); got != c.want {
			t.Errorf("%+v: NumStored() = %d, want %d", c.ring, got, c.want)
		}
	}
}
