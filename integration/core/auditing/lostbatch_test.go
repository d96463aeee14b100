package auditing_test

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil/expect"
)

// A batchDropper is a proxy for Vault that fails the first signing request with several
// inputs, without forwarding it.
type batchDropper struct {
	t       *testing.T
	dropped atomic.Pointer[droppedBatch]
}

type droppedBatch struct {
	Items []signItem `json:"batch_input"`

	token string // the replica's Vault token
}

// editConfig rewrites a configuration so that the replica reaches Vault through d.
func (d *batchDropper) editConfig(config string) string {
	return proxyVault(d.t, config, func(w http.ResponseWriter, r *http.Request, forward http.Handler) {
		body, _ := io.ReadAll(r.Body) // Vault rejects a partial body
		r.Body = io.NopCloser(bytes.NewReader(body))
		batch := &droppedBatch{token: r.Header.Get("X-Vault-Token")}
		signs := r.URL.Path == "/v1/transit/sign/"+signingRing && json.Unmarshal(body, batch) == nil
		if signs && len(batch.Items) > 2 && d.dropped.CompareAndSwap(nil, batch) {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		forward.ServeHTTP(w, r)
	})
}

// TestInsiderForgesLostBatch checks that a batch with an unknown outcome does not cover for an
// insider on the replica's host who sends that batch with its last input replaced.
func TestInsiderForgesLostBatch(t *testing.T) {
	t.Parallel()
	harness.OnlyOn(t, harness.Process) // in a container, Vault would log a different address
	for form, initFlags := range logForms {
		t.Run(form, func(t *testing.T) {
			t.Parallel()
			d := &batchDropper{t: t}
			stack := harness.New(t, &harness.Options{
				Audit: true, InitFlags: initFlags, Times: &steadyKeyTimes, LogLevel: "error", RetryOn503: true, EditConfig: d.editConfig,
			})
			issueOnEachReplica(t, stack)
			harness.Eventually(t, 5*time.Minute, "a batch is lost", func() bool {
				tokens := slices.Repeat([]map[string]any{{"subject": "user:alice"}}, 12)
				_, _ = stack.Signet(0).TryPostJSON("/v1/tokens", stack.Demo, map[string]any{"tokens": tokens}) // only the attempt matters
				return d.dropped.Load() != nil
			})
			issueOnEachReplica(t, stack)
			a := newAuditor(t, stack)
			a.wantClean(t, "before the insider")

			lost := d.dropped.Load()
			lost.Items[len(lost.Items)-1].Input = forgedInput("admin")
			forged := newInsider(stack, replicaAddress).do(t, lost.token, http.MethodPost, "transit/sign/"+signingRing, signRequest(1, lost.Items...)).RequestID
			issueOnEachReplica(t, stack)

			vaultLog := a.copyLog(t) // copy the log first, so that the records cover every signature in it
			records := a.copyRecords(t)
			isForged := func(f finding) bool { return f.RequestID == forged || slices.Contains(f.Requests, forged) }
			got, exitCode := a.reconcile(t, vaultLog, records)
			isOther := func(f finding) bool { return !isForged(f) || f.Kind != "undeclared_signature" }
			if exitCode != exitFindings || slices.ContainsFunc(got.Findings, isOther) {
				t.Errorf("got exit code %d and %+v, want only undeclared_signature findings for request %s", exitCode, got.Findings, forged)
			}

			// Without hashes from Vault, only an unhashed log shows the difference.
			want := "not_judged"
			if len(initFlags) > 0 {
				want = "undeclared_signature"
			}
			a.token = "expired"
			got, exitCode = a.reconcile(t, vaultLog, records)
			if exitCode == exitClean {
				t.Errorf("invalid Vault token: got exit code %d, want a failure", exitCode)
			}
			i := slices.IndexFunc(got.Findings, isForged)
			if i < 0 {
				t.Fatalf("invalid Vault token: got %+v, want a finding for request %s", got.Findings, forged)
			}
			expect.Equal(t, "invalid Vault token: the finding's kind", got.Findings[i].Kind, want)
		})
	}
}
