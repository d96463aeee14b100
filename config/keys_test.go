package config_test

import (
	"fmt"
	"go/build"
	"slices"
	"strings"
	"testing"

	"signet/config"
)

func TestMLDSANeedsGo127(t *testing.T) {
	const message = "built with Go 1.26, and ML-DSA requires Go 1.27"
	want := !slices.Contains(build.Default.ReleaseTags, "go1.27")
	_, parseErr := config.Parse("signet.yaml", []byte("rings: [{name: pq, algorithm: ML-DSA-65}]"))
	_, choiceErr := config.ChooseRing("signet", "ML-DSA-65", "")
	for _, err := range []error{parseErr, choiceErr} {
		if strings.Contains(fmt.Sprint(err), message) != want {
			t.Errorf("got %v, want %q = %t", err, message, want)
		}
	}
}
