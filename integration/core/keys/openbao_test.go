package keys_test

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"signet/integration/harness"
	"signet/testutil"
	"signet/testutil/expect"
)

const revocationDone = "the revoked versions have been deleted from Vault. Version 2 is now the signing version."

// TestOpenBaoConcurrentRevocations runs several revocations in lockstep. Without the ring's
// lock, their storage transactions would conflict.
func TestOpenBaoConcurrentRevocations(t *testing.T) {
	harness.OnlyOnOpenBao(t)
	t.Parallel()
	const operators = 4
	var reads atomic.Int32
	allStarted := make(chan struct{})
	o := newProxiedOperator(t, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if strings.HasSuffix(r.URL.Path, esRing) { // hold each command at its first read of the key
			if reads.Add(1) == operators {
				close(allStarted)
			}
			select {
			case <-allStarted:
			case <-t.Context().Done():
			}
		}
		server.ServeHTTP(w, r)
	})

	var wg sync.WaitGroup
	var results [operators]harness.Result
	for i := range results {
		wg.Go(func() { results[i] = o.keys(t, "revoke", "--ring", esRing, "--all", "--yes") })
	}
	wg.Wait()
	for _, result := range results {
		result.Want(t, 0, revocationDone)
	}
	wantKeySaved(t, o.vault)
}

// TestOpenBaoWriteConflict lets a revocation lose to writes that do not take the ring's lock,
// and follows the advice in its error.
func TestOpenBaoWriteConflict(t *testing.T) {
	harness.OnlyOnOpenBao(t)
	t.Parallel()
	var conflicted atomic.Bool
	o := newProxiedOperator(t, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if !strings.HasSuffix(r.URL.Path, "/rotate") || conflicted.Swap(true) {
			server.ServeHTTP(w, r)
			return
		}
		response := worstOfSeveral(r, server)
		w.WriteHeader(response.Code)
		_, _ = response.Body.WriteTo(w) // the command reports a failure
	})
	revoke := []string{"revoke", "--ring", esRing, "--version", "1", "--yes"}

	o.keys(t, revoke...).Want(t, 1, "transaction commit failed", "`bao plugin reload -mounts=transit/`", "to finish the revocation, run")
	if revoked := o.list(t).Revoked; len(revoked) != 1 {
		t.Errorf("got revocation list %v, want the kid of version 1", revoked)
	}
	o.vault.Must(t, http.MethodPut, "sys/plugins/reload/backend", map[string]any{"mounts": []string{"transit/"}})
	o.keys(t, revoke...).Want(t, 0, revocationDone)
	wantKeySaved(t, o.vault)
}

// worstOfSeveral sends copies of r, without its body, at the same time. It returns the
// response with the highest status.
func worstOfSeveral(r *http.Request, server http.Handler) *httptest.ResponseRecorder {
	var wg sync.WaitGroup
	var responses [8]*httptest.ResponseRecorder
	for i := range responses {
		request := r.Clone(r.Context())
		request.Body, request.ContentLength = http.NoBody, 0
		responses[i] = httptest.NewRecorder()
		wg.Go(func() { server.ServeHTTP(responses[i], request) })
	}
	wg.Wait()
	return slices.MaxFunc(responses[:], func(a, b *httptest.ResponseRecorder) int { return a.Code - b.Code })
}

// newProxiedOperator returns an operator whose requests pass through the given proxy to an
// OpenBao with Raft storage.
func newProxiedOperator(t *testing.T, proxy func(w http.ResponseWriter, r *http.Request, server http.Handler)) *operator {
	t.Helper()
	vault := harness.NewRaftVault(t)
	var ready atomic.Bool
	addr := testutil.Intercept(t, vault.Addr, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if !ready.Load() { // `signet vault init` is running
			server.ServeHTTP(w, r)
			return
		}
		proxy(w, r, server)
	})
	o := newOperatorAt(t, vault, addr)
	ready.Store(true)
	return o
}

// wantKeySaved checks that OpenBao's cached copy of the key equals the one in its storage.
func wantKeySaved(t *testing.T, vault *harness.Vault) {
	t.Helper()
	cached := vault.Must(t, http.MethodGet, "transit/keys/"+esRing, nil)
	vault.Seal(t)
	vault.Unseal(t)
	stored := vault.Must(t, http.MethodGet, "transit/keys/"+esRing, nil)
	expect.Equal(t, "the key that OpenBao reloaded from storage", stored, cached)
}
