package auditing_test

import (
	"net/http"
	"path/filepath"
	"slices"
	"testing"

	"signet/integration/harness"
)

// TestDevices reconciles the hashed logs of two Vault audit devices. Each device has its
// own salt, which changes when the device is re-enabled. Request IDs are never hashed, so
// both logs must reconcile regardless of which device is passed to --audit-device.
func TestDevices(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process) // the second device writes to the test's directory
	stack := harness.New(t, &harness.Options{AuditByAPI: true, Times: &steadyKeyTimes, LogLevel: "error", RetryOn503: true})
	a := newAuditor(t, stack)

	// Log 20 signatures to both devices, then take snapshots of the logs. The live logs
	// cannot be used, because the test later re-enables the first device, which would be
	// reported as a finding.
	liveSecondLog := filepath.Join(t.TempDir(), "second.log")
	enableDevice(t, stack.Vault, "second", liveSecondLog)
	for range 20 {
		stack.Signet(0).ClientCredentials(t, stack.Demo)
	}
	stack.Signet(0).Stop(t)
	records := a.copyRecords(t)
	firstLog := a.copyLog(t)
	secondLog := filepath.Join(t.TempDir(), "second-copy.log")
	copyLines(t, liveSecondLog, secondLog)

	wantClean := func(label string, args ...string) {
		t.Helper()
		var got reconcileOutput
		exitCode := a.run(t, noInput, &got, slices.Concat([]string{"reconcile"}, args, repeatFlag("--records", records))...)
		if exitCode != exitClean || len(got.Findings) > 0 {
			t.Errorf("%s: exit code %d, findings %+v", label, exitCode, got.Findings)
		}
	}

	wantClean("first device", "--vault-log", firstLog)
	wantClean("second device", "--vault-log", secondLog, "--audit-device", "second")
	wantClean("second device without --audit-device", "--vault-log", secondLog)
	wantClean("both logs", "--vault-log", secondLog, "--vault-log", firstLog)

	// Re-enable the first device, which gives it a new salt. The policies that `signet
	// vault init` wrote earlier cannot be checked with the new salt, so use --since to
	// exclude those log entries.
	since := "--since=" + readTokenRecords(t, records[0])[0].Time
	stack.Vault.Must(t, http.MethodDelete, "sys/audit/file", nil)
	enableDevice(t, stack.Vault, "file", stack.Vault.AuditLog(t))
	wantClean("first device after re-enabling", since, "--vault-log", firstLog)
	wantClean("both logs after re-enabling", since, "--vault-log", firstLog, "--vault-log", secondLog, "--audit-device", "second")
}

// enableDevice enables a file audit device.
func enableDevice(t *testing.T, vault *harness.Vault, device, file string) {
	t.Helper()
	vault.Must(t, http.MethodPost, "sys/audit/"+device, map[string]any{"type": "file", "options": map[string]any{"file_path": file}})
}
