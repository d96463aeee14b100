//go:build !go1.27

package config_test

import (
	"fmt"
	"strings"
	"testing"

	"signet/config"
)

func TestMLDSANeedsGo127(t *testing.T) {
	const want = "built with Go 1.26, and ML-DSA requires Go 1.27"
	_, parseErr := config.Parse("signet.yaml", []byte("rings: [{name: pq, algorithm: ML-DSA-65}]"))
	_, choiceErr := config.ChooseRing("signet", "ML-DSA-65", "")
	for _, err := range []error{parseErr, choiceErr} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want an error that contains %q", err, want)
		}
	}
}
