package reconcile

import (
	"bytes"
	"testing"
	"time"

	"signet/audit"
	"signet/auditor/records"
)

// Nearly every batch gets a response, so its inputs must cost no allocation, and must not be
// kept while it waits for its request.
func TestAnsweredBatchDoesNotAllocateInputs(t *testing.T) {
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	allocations := func(input []byte) float64 {
		r := newRun(Config{Keys: []Key{{Name: "es"}}}, secondPass{})
		intent := records.Record{Event: audit.EventToken, Time: at, Replica: []byte("r1"), Ring: []byte("es"), Batch: 1, Seq: 1, Input: input}
		outcome := records.Record{Event: audit.EventBatch, Time: at, Replica: []byte("r1"), Batch: 1, Outcome: audit.OutcomeIssued, RequestID: []byte("id")}
		n := testing.AllocsPerRun(100, func() {
			for range 64 {
				r.handleRecord(&intent)
			}
			r.handleRecord(&outcome)
		})
		if _, b := r.signatures.unmatched.batches.Oldest(); b == nil || b.inputLines != nil {
			t.Errorf("got waiting batch %v, want one without its inputs", b)
		}
		return n
	}
	if long, none := allocations(bytes.Repeat([]byte("A"), 1000)), allocations(nil); long > none {
		t.Errorf("got %v allocations per batch, want the %v of a batch without inputs", long, none)
	}
}
