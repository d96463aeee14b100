package auditing_test

import (
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"signet/testutil/filetest"
)

// On the next day, signet.yaml has another ring in place of one of its rings. The key of the new ring is imported.
const (
	leavingRing  = "signet-hs256"
	importedRing = "signet-imported"
)

// nextDayActs go on with what the insider began on the day before. Only the next day is judged.
var nextDayActs = map[string]insiderAct{
	"the copy of the key, again": {
		act: func(t *testing.T, i *insider) string {
			return i.root(t, "mine/sign/copy", signRequest(1, signItem{Input: madeUpInput("a copy again")})).RequestID
		},
		kind: "undeclared_signature",
	},
	"a token of the day before, renewed": {
		act: func(t *testing.T, i *insider) string {
			return i.do(t, i.kept, http.MethodPost, "auth/token/renew-self", nil).RequestID
		},
		kind: "other_login",
	},
	"a ring whose key was made outside Vault": {
		act: func(t *testing.T, i *insider) string {
			i.do(t, i.stack.Vault.RootToken, http.MethodGet, "transit/keys/"+importedRing, nil) // replicas read their keys all the time
			return "import:" + importedRing
		},
		kind: "import",
	},
}

// wantNextDay judges only what the insider does from now on, by another signet.yaml. He also adds one of his requests to the
// accepted ones, among which it must be listed.
func (a *auditor) wantNextDay(t *testing.T, i *insider) {
	t.Helper()
	midnight := time.Now()
	a.stack.Signet(0).IssueOn(t, a.stack.Demo, "user:late", leavingRing)
	done := i.doAll(t, nextDayActs)
	accepted := i.sign(t, a.stack.Vault.RootToken, "accepted")
	workAfterwards(t, a.stack)

	text := strings.Replace(string(filetest.Read(t, a.config)), leavingRing+", algorithm: HS256", importedRing+", algorithm: ES256", 1)
	next := *a
	next.config = filepath.Join(filepath.Dir(a.config), "next-day.yaml") // beside the credentials that it names
	filetest.Write(t, next.config, text)
	log := a.copyLog(t) // before the records, so that the records declare all signatures in this copy
	records := append(a.copyRecords(t), i.records...)
	got, _ := next.reconcile(t, log, records, "--since", midnight.Format(time.RFC3339Nano), "--accept", filetest.New(t, "accept", accepted))

	wantInsiders(t, &got, nextDayActs, done)
	if len(got.Accepted) != 1 || got.Accepted[0].Who.RemoteAddress != insiderAddress || got.Accepted[0].RequestID != accepted {
		t.Errorf("the accepted request is not listed with its address: %+v", got.Accepted)
	}
	isOfLeavingRing := func(f finding) bool { return f.Kind == "not_judged" && strings.Contains(f.Message, leavingRing) }
	if !slices.ContainsFunc(got.Findings, isOfLeavingRing) {
		t.Errorf("nothing says that the signatures of %s were not judged", leavingRing)
	}
}

// wantWithoutDevice has the insider disable the audit device of the log, sign, and enable it again. The device then hashes in
// another way, so nothing else can be tried afterwards.
func (a *auditor) wantWithoutDevice(t *testing.T, i *insider) {
	t.Helper()
	begin := time.Now()
	const device = "sys/audit/file"
	i.do(t, a.stack.Vault.RootToken, http.MethodDelete, device, nil)
	i.sign(t, a.stack.Vault.RootToken, "not logged")
	i.root(t, device, map[string]any{"type": "file", "options": map[string]any{"file_path": a.stack.Vault.AuditLog(t)}})
	log := a.copyLog(t)
	got, _ := a.reconcile(t, log, a.copyRecords(t), "--since", begin.Format(time.RFC3339Nano))
	wantInsiders(t, &got, map[string]insiderAct{"no device": {kind: "audit_device_changed"}}, map[string]string{device: "no device"})
}
