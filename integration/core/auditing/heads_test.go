package auditing_test

import (
	"crypto/sha256"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/audit"
	"signet/integration/harness"
	"signet/testutil"
)

// TestVaultVouchesForRecords checks that Vault logs the head of every batch, so that an auditor
// who cannot hash values still finds rewritten records.
func TestVaultVouchesForRecords(t *testing.T) {
	t.Parallel()
	stack := harness.New(t, &harness.Options{Audit: true, Times: &steadyKeyTimes, LogLevel: "error", RetryOn503: true})
	asRoot := func(path string, in map[string]any) map[string]any {
		_, body := stack.Vault.Do(t, stack.Vault.RootToken, http.MethodPost, path, in)
		return body
	}
	asRoot("sys/config/auditing/request-headers/X-Correlation-Id", map[string]any{"hmac": false}) // for OpenBao
	auth, _ := asRoot("auth/token/create", map[string]any{"policies": []string{"default"}})["auth"].(map[string]any)
	unprivileged, _ := auth["client_token"].(string)
	if unprivileged == "" {
		t.Fatal("Vault created no token")
	}
	a := newAuditor(t, stack)
	since := []string{"--since", time.Now().UTC().Format(time.RFC3339Nano)}
	issueOnEachReplica(t, stack)

	var vaultLog string
	var records []string
	a.token = "an-expired-token"
	harness.Eventually(t, 5*time.Minute, "the period has a canary, so that an expired token is a finding", func() bool {
		vaultLog = a.copyLog(t) // copy the log first, so that the records cover every signature in it
		records = a.copyRecords(t)
		got, _ := a.reconcile(t, vaultLog, records, since...)
		return len(got.Findings) == 1 && strings.HasPrefix(got.first().RequestID, "anchors:")
	})
	for _, a.token = range []string{unprivileged, ""} {
		if got, exitCode := a.reconcile(t, vaultLog, records, since...); exitCode != exitClean {
			t.Errorf("got exit code %d and %+v, want a clean result", exitCode, got.Findings)
		}
	}

	hashOf := func(line string) string { return audit.Hash(sha256.Sum256([]byte(line))).String() }
	original := strings.Split(string(testutil.ReadFile(t, records[0])), "\n")
	edited := slices.Clone(original)
	for i := 1; i < len(edited); i++ {
		edited[i] = strings.NewReplacer(`"sub":"`, `"sub":"not `, hashOf(original[i-1]), hashOf(edited[i-1])).Replace(edited[i])
	}
	if err := os.WriteFile(records[0], []byte(strings.Join(edited, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, exitCode := a.reconcile(t, vaultLog, records, since...); exitCode != exitFindings || got.first().Kind != "broken_anchor" {
		t.Errorf("rewritten records: got exit code %d and %+v, want broken_anchor", exitCode, got.Findings)
	}
}
