package jws

import (
	"errors"
	"slices"
	"testing"
)

// The test adds the row that a Go 1.26 build has, so it must not run in parallel.
func TestUnavailableGivesReason(t *testing.T) {
	original := schemes
	t.Cleanup(func() { schemes = original })
	schemes = append(slices.Clone(schemes), mldsaScheme("ML-DSA-0", 1))
	for algorithm, want := range map[string]error{"ML-DSA-0": errNoMLDSA, "ES256": nil} {
		if got := Unavailable(algorithm); !errors.Is(got, want) {
			t.Errorf("%s: got %v, want %v", algorithm, got, want)
		}
	}
}
