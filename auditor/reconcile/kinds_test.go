package reconcile_test

import (
	"strings"
	"testing"

	"signet/auditor/reconcile"
	"signet/vaultkeys/transit"
)

// A new name alone leaves the exported key trusted, and a revocation alone stops the ring.
func TestExportableKeyHasTheSharedRemedy(t *testing.T) {
	for _, kind := range []reconcile.Kind{reconcile.KeyConfig, reconcile.Export, reconcile.Backup} {
		if !strings.Contains(kind.Advice(), transit.ExportedKeyRemedy) {
			t.Errorf("%s: got %q, want it to contain %q", kind, kind.Advice(), transit.ExportedKeyRemedy)
		}
	}
}

func TestAdviceSaysWhomItStops(t *testing.T) {
	for step, cost := range map[string]string{
		"`signet keys revoke`": "invalidates its tokens",
		"revoke and replace":   "invalidates its tokens",
		"revoke all sessions":  "logs out all users",
	} {
		for _, kind := range reconcile.Kinds {
			if advice := kind.Advice(); strings.Contains(advice, step) && !strings.Contains(advice, cost) {
				t.Errorf("%s advises %q without saying that it %s", kind, step, cost)
			}
		}
	}
}
