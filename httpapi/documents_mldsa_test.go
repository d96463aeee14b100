//go:build go1.27

package httpapi_test

import (
	"net/http"
	"testing"
	"time"

	"signet/httpapi"
	"signet/signer"
	"signet/signer/signertest"
	"signet/testutil/expect"
	"signet/vaultkeys"
)

// Each document has its own ETag, and a fetch counts only for the keys in that document.
func TestOnlyCompleteJWKSHasMLDSA(t *testing.T) {
	t.Parallel()
	fake := signertest.New(signertest.Ring{Name: "es"}, signertest.Ring{Name: "pq", Algorithm: signer.MLDSA65})
	set, err := vaultkeys.NewRings(vaultkeys.RingsConfig{}).Render([]signer.Key{fake.Key("es", 1), fake.Key("pq", 1)})
	if err != nil {
		t.Fatal(err)
	}
	set.StaleIfError = time.Hour
	fetched := 0
	s := newTestServer(t, func(c *httpapi.Config) {
		c.Keys = func() vaultkeys.KeySet { return set }
		c.OnJWKSFetch = func(keys []signer.Key) { fetched = len(keys) }
	})

	for path, keys := range map[string][]signer.Key{jwksPath: set.Keys[:1], "/.well-known/jwks-all.json": set.Keys} {
		body, etag, err := vaultkeys.MarshalJWKS(keys)
		if err != nil {
			t.Fatal(err)
		}

		w := s.send(request(http.MethodGet, path, ""))
		expect.Equal(t, path+": body", w.Body.String(), string(body))
		expect.Equal(t, path+": ETag", w.Header().Get("ETag"), etag)
		expect.Equal(t, path+": keys counted as fetched", fetched, len(keys))
		if allowOrigin, cacheControl := publicHeaders(w); allowOrigin != "*" || cacheControl != "public, max-age=0, stale-if-error=3600" {
			t.Errorf("%s: unexpected headers %v", path, w.Header())
		}
	}
}
