package auditing_test

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"testing"
	"time"

	"signet/audit"
	"signet/integration/harness"
	"signet/internal/jws"
	"signet/testutil"
	"signet/testutil/doctest"
	"signet/testutil/realtest"
)

// TestLongRsyslog ships Vault's audit log through rsyslog with the manual's settings. EdDSA on a
// dedicated mount makes the longest lines, because Vault logs every token's claims.
func TestLongRsyslog(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	rsyslogd := harness.NeedProgram(t, "rsyslog", "/usr/sbin/rsyslogd")
	harness.OnlyOn(t, harness.Process)
	const ring = "signet-eddsa"
	stack := harness.New(t, &harness.Options{
		Audit: true, InitFlags: []string{"--dedicated-mount"}, Times: &steadyKeyTimes, LogLevel: "error",
		Rings: []harness.Ring{{Name: ring, Algorithm: "EdDSA"}},
	})
	a := newAuditor(t, stack)
	issueOnEachReplica(t, stack)
	batchRecords := signLargestBatch(t, stack, ring)
	issueOnEachReplica(t, stack)
	log := testutil.ReadFile(t, a.copyLog(t))
	records := append(a.copyRecords(t), batchRecords)

	const slowRequests = "--margin=5m" // unlike a replica, the test waits for a busy Vault
	setting := regexp.MustCompile("(?m)^\\| rsyslog \\| `(.*)`").FindStringSubmatch(doctest.Read(t, "docs/audit/shipping.md").Text)
	if setting == nil {
		t.Fatal("the manual has no setting for rsyslog")
	}
	if got, code := a.reconcile(t, shipWithRsyslog(t, rsyslogd, setting[1], log), records, slowRequests); code != exitClean {
		t.Errorf("with %s: got exit code %d and %+v, want a clean result", setting[1], code, got.first())
	}
	got, code := a.reconcile(t, shipWithRsyslog(t, rsyslogd, `global(maxMessageSize="4m")`, log), records, slowRequests)
	if code != exitInconclusive || !slices.ContainsFunc(got.Findings, func(f finding) bool { return f.Kind == "damaged_log" }) {
		t.Errorf("with too low a limit: got exit code %d and %+v, want a damaged log", code, got.first())
	}
}

// signLargestBatch signs and records the largest batch that a replica can send, and returns
// the path of the records. It takes the place of a replica, whose batch sizes depend on timing.
func signLargestBatch(t *testing.T, stack *harness.Stack, ring string) (records string) {
	t.Helper()
	const size = 240 // signqueue's upper limit
	sender := newInsider(stack, replicaAddress)
	token := sender.logIn(t)
	chain := newChain("signet-busy")
	batch := chain.Seq + 1
	items := make([]signItem, size)
	for n := range items {
		input := base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%0*d", jws.MaxSize, n))
		items[n] = signItem{Input: input, Reference: fmt.Sprint("jti-", n)}
		chain.Add(time.Now(), audit.Record{Event: audit.EventToken, Batch: batch, Ring: ring, KeyVersion: 1, Input: input, JTI: items[n].Reference})
	}
	body := map[string]any{"key_version": "1", "marshaling_algorithm": "jws", "batch_input": items}
	id := sender.do(t, token, http.MethodPost, "transit/sign/"+ring, body, "X-Correlation-Id", chain.HeadFor(items[size-1].Input)).RequestID
	chain.Add(time.Now(), audit.Record{Event: audit.EventBatch, Batch: batch, Items: size, Outcome: audit.OutcomeIssued, RequestID: id})
	chain.Add(time.Now(), audit.Record{Event: audit.EventStop})
	return testutil.TempFile(t, "busy.jsonl", chain.Text())
}

// shipWithRsyslog has a private rsyslog instance copy log from one file to another, and
// returns the path of the copy.
func shipWithRsyslog(t *testing.T, rsyslogd, setting string, log []byte) (shipped string) {
	t.Helper()
	const lastLine = "end of the test's log\n"
	dir := t.TempDir()
	original := testutil.WriteIn(t, dir, "original.log", string(log)+lastLine)
	shipped = testutil.WriteIn(t, dir, "shipped.log", "")
	config := fmt.Sprintf(`%s
global(workDirectory=%q processInternalMessages="on")
module(load="imfile")
ruleset(name="copy") { action(type="omfile" file=%q) }
input(type="imfile" file=%q tag="vault:" ruleset="copy")
`, setting, dir, shipped, original)
	child := harness.StartChild(t, "rsyslog", rsyslogd, "-n", "-i", "NONE", "-f", testutil.WriteIn(t, dir, "rsyslog.conf", config))
	defer child.Kill()
	harness.Eventually(t, 2*time.Minute, "rsyslog ships the last line", func() bool {
		if child.Exited() {
			t.Fatalf("rsyslog exited:\n%s", child.Log())
		}
		return bytes.HasSuffix(testutil.ReadFile(t, shipped), []byte(lastLine))
	})
	return shipped
}
