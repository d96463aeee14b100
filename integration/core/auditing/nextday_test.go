package auditing_test

import (
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/expect"
)

// In the next day's signet.yaml, importedRing takes the place of removedRing.
const (
	removedRing  = "signet-hs256"
	importedRing = "signet-imported"
)

// nextDayAttacks build on insiderAttacks, which are treated as having happened on the
// previous day. Only the next day is reconciled.
var nextDayAttacks = map[string]attack{
	"reuse of the copied key": {
		act: func(t *testing.T, i *insider) string {
			return i.postAsRoot(t, "rogue/sign/copy", signRequest(1, signItem{Input: forgedInput("second use of the copy")})).RequestID
		},
		wantKind: "undeclared_signature",
	},
	"renewal of a token from the previous day": {
		act: func(t *testing.T, i *insider) string {
			return i.do(t, i.savedToken, http.MethodPost, "auth/token/renew-self", nil).RequestID
		},
		wantKind: "other_login",
	},
	"a ring whose key was generated outside Vault": {
		act: func(t *testing.T, i *insider) string {
			i.do(t, i.stack.Vault.RootToken, http.MethodGet, "transit/keys/"+importedRing, nil) // read the key, as replicas do periodically
			return "import:" + importedRing
		},
		wantKind: "import",
	},
}

// wantNextDayAttacksReported runs nextDayAttacks and reconciles only that day, using an
// updated signet.yaml. The insider also makes one request that is listed in the --accept
// file. That request must be reported as accepted.
func (a *auditor) wantNextDayAttacksReported(t *testing.T, i *insider) {
	t.Helper()
	midnight := time.Now()
	waitForToken(t, func() (harness.Response, error) {
		return a.stack.Signet(0).TryPostJSON("/v1/tokens", a.stack.Demo, map[string]any{"subject": "user:late", "ring": removedRing})
	})
	attackByRequest := i.runAttacks(t, nextDayAttacks)
	acceptedID := i.sign(t, a.stack.Vault.RootToken, "accepted")
	issueOnEachReplica(t, a.stack)

	text := strings.Replace(string(testutil.ReadFile(t, a.config)), removedRing+", algorithm: HS256", importedRing+", algorithm: ES256", 1)
	nextDayAuditor := *a
	// The configuration must be in the same directory as the credential files it
	// references.
	nextDayAuditor.config = filepath.Join(filepath.Dir(a.config), "next-day.yaml")
	testutil.WriteFile(t, nextDayAuditor.config, text)
	log := a.copyLog(t) // copy the log first, so that the records cover every signature in it
	records := append(a.copyRecords(t), i.records...)
	got, _ := nextDayAuditor.reconcile(t, log, records, "--since", midnight.Format(time.RFC3339Nano), "--accept", testutil.TempFile(t, "accept", acceptedID))

	wantAttacksReported(t, &got, nextDayAttacks, attackByRequest)
	if len(got.Accepted) != 1 {
		t.Fatalf("got %+v, want one accepted request", got.Accepted)
	}
	expect.Equal(t, "the accepted request's address", got.Accepted[0].Principal.RemoteAddress, insiderAddress)
	expect.Equal(t, "the accepted request's ID", got.Accepted[0].RequestID, acceptedID)
	mentionsRemovedRing := func(f finding) bool { return f.Kind == "not_judged" && strings.Contains(f.Message, removedRing) }
	if !slices.ContainsFunc(got.Findings, mentionsRemovedRing) {
		t.Errorf("no not_judged finding for %s", removedRing)
	}
}

// wantDisabledDeviceReported requests a signature as the insider while the audit device is
// disabled, and asserts that the change to the device is reported. Re-enabling the device
// changes its salt, so this check must run last.
func (a *auditor) wantDisabledDeviceReported(t *testing.T, i *insider) {
	t.Helper()
	for n := range a.stack.Replicas() {
		a.stack.Signet(n).Kill() // otherwise a canary could be signed while nothing is logged
	}
	start := time.Now()
	const device = "sys/audit/file"
	i.do(t, a.stack.Vault.RootToken, http.MethodDelete, device, nil)
	i.sign(t, a.stack.Vault.RootToken, "not logged")
	i.postAsRoot(t, device, map[string]any{"type": "file", "options": map[string]any{"file_path": a.stack.Vault.AuditLog(t)}})
	log := a.copyLog(t)
	got, _ := a.reconcile(t, log, a.copyRecords(t), "--since", start.Format(time.RFC3339Nano))
	wantAttacksReported(t, &got, map[string]attack{"audit device disabled": {wantKind: "audit_device_changed"}}, map[string]string{device: "audit device disabled"})
}
