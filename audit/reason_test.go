package audit_test

import (
	"strings"
	"testing"

	"signet/audit"
)

func TestStatedReason(t *testing.T) {
	for text, valid := range map[string]bool{
		"INC-7 - lost laptop":    true,
		strings.Repeat("x", 200): true,
		strings.Repeat("x", 201): false,
		"--dry-run":              false,
		"-y":                     false,
	} {
		if err := new(audit.StatedReason).Set(text); (err == nil) != valid {
			t.Errorf("%q: got error %v, want valid = %t", text, err, valid)
		}
	}
}
