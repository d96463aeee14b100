package service_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"signet/integration/harness"
)

// TestLargeTokenBatch requests a thousand tokens in one call. On average, each request to
// Vault must sign at least ten tokens, because making one request per token would exceed
// the call's deadline.
func TestLargeTokenBatch(t *testing.T) {
	t.Parallel()
	stack := harness.New(t, nil)
	s := stack.Signet(0)
	requestsToVault := func() float64 { return s.Metric(t, "signet_sign_batch_size_bucket", `le="+Inf"`) }
	requests := make([]map[string]string, 1000)
	for i := range requests {
		requests[i] = map[string]string{"subject": fmt.Sprint("user:", i)}
	}

	// On a busy machine, the deadline may pass before all tokens are signed, in which case
	// the remaining items fail with a 503. Such a call says little about batching, so repeat it.
	var signed int
	var batches float64
	harness.Eventually(t, 2*time.Minute, "a call signs at least half of its tokens", func() bool {
		before := requestsToVault()
		items, _ := s.PostJSON(t, "/v1/tokens", stack.Demo, map[string]any{"tokens": requests}).Want(t, http.StatusOK).JSON["tokens"].([]any)
		signed, batches = 0, requestsToVault()-before
		for _, item := range items {
			if members, _ := item.(map[string]any); members["access_token"] != nil {
				signed++
			}
		}
		t.Logf("%d tokens, with %v requests to Vault", signed, batches)
		return signed >= len(requests)/2
	})

	if float64(signed) < 10*batches {
		t.Errorf("got %v Vault requests for %d tokens, want at most a tenth as many", batches, signed)
	}
}
