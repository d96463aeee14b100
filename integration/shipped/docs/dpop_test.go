package docs_test

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/storage"
	"github.com/chromedp/chromedp"

	"signet/testutil/browsertest"
)

// A proofRequest describes a request that the example client, dpop.js, sent with a DPoP
// proof.
type proofRequest struct {
	path  string
	key   string // x coordinate of the proof's key
	nonce string // the proof's nonce, if any
}

// A proofServer serves an empty page and dpop.js, and records the requests that the script
// sends. A request for a path such as /401 receives that status code and a DPoP nonce.
type proofServer struct {
	*httptest.Server
	mu       sync.Mutex
	requests []proofRequest
}

func newProofServer(t *testing.T) *proofServer {
	t.Helper()
	s := &proofServer{}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(http.ResponseWriter, *http.Request) {}) // an empty page
	mux.HandleFunc("GET /favicon.ico", http.NotFound)
	mux.HandleFunc("GET /dpop.js", func(w http.ResponseWriter, r *http.Request) {
		http.ServeFile(w, r, "../../../docs/examples/login/dpop.js")
	})
	statuses := map[string]int{
		"/plain": http.StatusOK, "/200": http.StatusOK, "/400": http.StatusBadRequest, "/401": http.StatusUnauthorized,
		"/503": http.StatusServiceUnavailable,
	}

	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		request, method, err := readProof(r)
		if err != nil || method != r.Method {
			t.Errorf("%s %s: got a proof for method %q and error %v, want a valid proof for the request's method", r.Method, r.URL.Path, method, err)
		}

		s.mu.Lock()
		defer s.mu.Unlock()
		s.requests = append(s.requests, request)
		if r.URL.Path != "/plain" {
			w.Header().Set("DPoP-Nonce", "n"+r.URL.Path)
		}
		w.WriteHeader(statuses[r.URL.Path])
	})

	s.Server = httptest.NewServer(mux)
	t.Cleanup(s.Close)
	return s
}

// readProof decodes a request's DPoP proof. It returns the proof's htm claim as method.
func readProof(r *http.Request) (request proofRequest, method string, err error) {
	parts := strings.Split(r.Header.Get("DPoP"), ".")
	if len(parts) != 3 {
		return request, "", errors.New("no proof")
	}
	var header struct {
		JWK struct{ X string }
	}
	var claims struct{ HTM, Nonce string }
	rawHeader, headerErr := base64.RawURLEncoding.DecodeString(parts[0])
	rawClaims, claimsErr := base64.RawURLEncoding.DecodeString(parts[1])
	err = errors.Join(headerErr, claimsErr, json.Unmarshal(rawHeader, &header), json.Unmarshal(rawClaims, &claims))
	return proofRequest{path: r.URL.Path, key: header.JWK.X, nonce: claims.Nonce}, claims.HTM, err
}

// takeRequests returns the requests that were received since the last call.
func (s *proofServer) takeRequests() []proofRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	requests := s.requests
	s.requests = nil
	return requests
}

// TestBrowserReusesKey checks that a page signs all of its proofs with the same key, even
// if the browser cannot store the key. It also checks that a stored key survives a page
// reload.
func TestBrowserReusesKey(t *testing.T) {
	t.Parallel()
	browser := browsertest.Start(t)
	const send = `(async () => {
  const { fetchWithProof } = await import("/dpop.js");
  await Promise.all([fetchWithProof("/plain"), fetchWithProof("/plain")]);
  await fetchWithProof("/plain", { method: "post" });
  return true;
})()`

	for _, c := range []struct {
		name        string
		setup       string // script to run first
		quota       float64
		wantKeyKept bool // whether the key should survive a reload
	}{
		{name: "ordinary browser", setup: `true`, wantKeyKept: true},
		{name: "storage quota exceeded", setup: `true`, quota: 1000},
		{name: "keys cannot be stored", setup: `IDBObjectStore.prototype.add = () => { throw new DOMException("not cloned", "DataCloneError"); }; true`},
		{name: "no IndexedDB", setup: `Object.defineProperty(window, "indexedDB", { value: undefined }); true`},
	} {
		server := newProofServer(t) // a new origin with no stored key
		if c.quota > 0 {
			quota := storage.OverrideQuotaForOriginParams{Origin: server.URL, QuotaSize: &c.quota}
			if _, err := chromedp.Call(browser, storage.OverrideQuotaForOrigin, quota); err != nil {
				t.Fatal(err)
			}
		}

		var keys []string // the key before the reload, and the key after it
		for range 2 {
			if err := chromedp.Do(browser, chromedp.Navigate(server.URL+"/")); err != nil {
				t.Fatal(err)
			}
			for _, script := range []string{c.setup, send} {
				if _, err := chromedp.Run(browser, chromedp.Evaluate[bool](script, chromedp.EvalAwaitPromise)); err != nil {
					t.Fatalf("%s: %v", c.name, err)
				}
			}

			requests := server.takeRequests()
			for _, r := range requests {
				if len(requests) != 3 || r.key != requests[0].key {
					t.Fatalf("%s: got requests %+v, want 3 with the same key", c.name, requests)
				}
			}
			keys = append(keys, requests[0].key)
		}

		if kept := keys[0] == keys[1]; kept != c.wantKeyKept {
			t.Errorf("%s: key survived the reload = %v, want %v", c.name, kept, c.wantKeyKept)
		}
	}
}

// TestBrowserRetriesOnlyRejectedRequests checks that dpop.js retries a request only if the
// response is a 400 or 401 that carries a nonce. A nonce alone must not trigger a
// retry, because an API may attach one to any response.
func TestBrowserRetriesOnlyRejectedRequests(t *testing.T) {
	t.Parallel()
	browser := browsertest.Start(t)
	server := newProofServer(t)
	if err := chromedp.Do(browser, chromedp.Navigate(server.URL+"/")); err != nil {
		t.Fatal(err)
	}

	const send = `(async () => {
  const { fetchWithProof } = await import("/dpop.js");
  const statuses = [];
  for (const path of ["/200", "/503", "/400", "/401"]) statuses.push((await fetchWithProof(path, { method: "POST" })).status);
  return statuses;
})()`

	statuses, err := chromedp.Run(browser, chromedp.Evaluate[[]int](send, chromedp.EvalAwaitPromise))
	if err != nil || !slices.Equal(statuses, []int{200, 503, 400, 401}) {
		t.Errorf("got statuses %v, %v, want [200 503 400 401]", statuses, err)
	}

	var got []string
	for _, r := range server.takeRequests() {
		got = append(got, r.path+" "+r.nonce)
	}
	want := []string{"/200 ", "/503 n/200", "/400 n/503", "/400 n/400", "/401 n/400", "/401 n/401"}
	if !slices.Equal(got, want) {
		t.Errorf("got requests and nonces %q, want %q", got, want)
	}
}
