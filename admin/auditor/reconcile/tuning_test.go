package reconcile_test

import (
	"testing"

	"signet/admin/auditor/reconcile"
)

func TestTuningByPathInsideMount(t *testing.T) {
	for path, want := range map[string]kinds{
		"sys/mounts/transit/x/tune":      {reconcile.MountChanged},
		"sys/auth/approle/x/tune":        {reconcile.AuditDeviceChanged},
		"sys/mounts/auth/approle/x/tune": {reconcile.AuditDeviceChanged},
		"sys/mounts/transit2/x/tune":     nil,
		"sys/auth/approle2/x/tune":       nil,
	} {
		t.Run(path, func(t *testing.T) {
			tune := oneRequest("update", path, map[string]any{"audit_non_hmac_response_keys": "hmac"})
			worldWith(unhashedLog, tune).compare(t).wantKinds(t, path, want...)
		})
	}
}
