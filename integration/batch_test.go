package integration_test

import (
	"fmt"
	"net/http"
	"testing"

	"signet/integration"
)

// TestLargeTokenBatch requests a thousand tokens in one call. On average, each request to
// Vault must sign at least ten tokens, because making one request per token would exceed
// the call's deadline.
func TestLargeTokenBatch(t *testing.T) {
	// Not parallel, because signing must finish within one call's deadline.
	stack := integration.New(t, nil)
	s := stack.Signet(0)
	requestsToVault := func() float64 { return s.Metric(t, "signet_sign_batch_size_bucket", `le="+Inf"`) }
	requests := make([]map[string]string, 1000)
	for i := range requests {
		requests[i] = map[string]string{"subject": fmt.Sprint("user:", i)}
	}
	before := requestsToVault()
	resp := s.PostJSON(t, "/v1/tokens", stack.Demo, map[string]any{"tokens": requests}).Want(t, http.StatusOK)
	batches := requestsToVault() - before

	signed := 0
	items, _ := resp.JSON["tokens"].([]any)
	for _, item := range items {
		members, _ := item.(map[string]any)
		if members["access_token"] != nil {
			signed++
		}
	}
	t.Logf("%d tokens, with %v requests to Vault", signed, batches)
	// On a busy machine, the deadline may pass before all tokens are signed, in which case
	// the remaining items fail with a 503.
	if signed < len(requests)/2 {
		t.Errorf("only %d of %d tokens were signed before the deadline", signed, len(requests))
	}
	if float64(signed) < 10*batches {
		t.Errorf("got %v Vault requests for %d tokens, want at most a tenth as many", batches, signed)
	}
}
