//go:build openbao

package integration_test

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"signet/integration"
)

// TestOpenBaoWriteConflicts lets several revocations rotate a key at the same instant, so
// that their storage transactions conflict. OpenBao keeps a rotation or trim that failed in
// its cache, so the test also checks that the ring is the same after the cache is dropped.
func TestOpenBaoWriteConflicts(t *testing.T) {
	t.Parallel()
	const operators = 3
	vault := integration.NewRaftVault(t)
	proxy, failures := alignRotations(t, vault, operators)
	o := newOperatorAt(t, vault, proxy)

	var wg sync.WaitGroup
	var results [operators]integration.Result
	for i := range results {
		wg.Go(func() { results[i] = o.keys(t, "revoke", "--ring", esRing, "--all", "--yes") })
	}
	wg.Wait()
	t.Logf("OpenBao failed %d requests", failures.Load())
	for _, result := range results {
		result.Want(t, 0, "the revoked versions have been deleted from Vault. Version 2 is now the signing version.")
	}

	cached := vault.Must(t, http.MethodGet, "transit/keys/"+esRing, nil)
	vault.Seal(t)
	vault.Unseal(t)
	stored := vault.Must(t, http.MethodGet, "transit/keys/"+esRing, nil)
	if !reflect.DeepEqual(stored, cached) {
		t.Errorf("the ring changed when OpenBao reloaded it from storage:\n got %v\nwant %v", stored, cached)
	}
}

// alignRotations starts a proxy to vault that holds the first n rotations until all of them
// have arrived. It returns the proxy's address and a count of the responses with status 500.
func alignRotations(t *testing.T, vault *integration.Vault, n int32) (addr string, failures *atomic.Int32) {
	t.Helper()
	target, err := url.Parse(vault.Addr)
	if err != nil {
		t.Fatal(err)
	}
	failures = new(atomic.Int32)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ModifyResponse = func(resp *http.Response) error {
		if resp.StatusCode == http.StatusInternalServerError {
			failures.Add(1)
		}
		return nil
	}
	var rotations atomic.Int32
	allArrived := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/rotate") {
			if rotations.Add(1) == n {
				close(allArrived)
			}
			select {
			case <-allArrived:
			case <-t.Context().Done():
			}
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return server.URL, failures
}
