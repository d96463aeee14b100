//go:build go1.27

package vaultkeys_test

import (
	"crypto/mldsa"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaulttest"
)

func TestMLDSAKeyFromEitherServer(t *testing.T) {
	t.Parallel()
	for _, server := range []vaulttest.Server{vaulttest.OpenBao, vaulttest.VaultEnterprise} {
		f := newFixture(t, nil, ring("pq", signer.MLDSA65))
		f.vault.Server = server
		f.load(t)
		public, ok := f.vault.Public("pq", 1).(*mldsa.PublicKey)
		if !ok {
			t.Fatal("not an ML-DSA key")
		}
		// The members and their order are those of RFC 9964 section 6.
		pub := base64.RawURLEncoding.EncodeToString(public.Bytes())
		sum := sha256.Sum256([]byte(`{"alg":"ML-DSA-65","kty":"AKP","pub":"` + pub + `"}`))
		kid := base64.RawURLEncoding.EncodeToString(sum[:])
		want := `{"keys":[{"use":"sig","kty":"AKP","kid":"` + kid + `","alg":"ML-DSA-65","pub":"` + pub + `"}]}`
		if got := string(f.rings.JWKS().Body); got != want {
			t.Errorf("server %d: got JWKS %.150s, want %.150s", server, got, want)
		}

		other := newReplica(f.Clock, f.vault, nil, []vaultkeys.RingConfig{ring("pq", signer.MLDSA87)})
		err := other.rings.Load(t.Context())
		if !errors.Is(err, transit.ErrMisconfigured) || !strings.Contains(err.Error(), `has type "mldsa-65", but the configuration requires "mldsa-87"`) {
			t.Errorf("server %d, wrong parameter set: got %v", server, err)
		}
	}
}

// Adding an ML-DSA ring must not change one byte of the standard JWKS.
func TestStandardJWKSOmitsMLDSA(t *testing.T) {
	t.Parallel()
	es, pq := ring("es", signer.ES256), ring("pq", signer.MLDSA44)
	f := newFixture(t, nil, pq, es)
	before := newReplica(f.Clock, f.vault, nil, []vaultkeys.RingConfig{es})
	published := newReplica(f.Clock, f.vault, func(c *vaultkeys.RingsConfig) { c.PublishPostQuantum = true }, []vaultkeys.RingConfig{pq, es})
	for _, replica := range []*fixture{f, before, published} {
		replica.load(t)
	}

	complete := f.rings.JWKS()
	if got, want := f.kids(t), []string{f.signingKey(t, "pq").KID, f.signingKey(t, "es").KID}; !slices.Equal(got, want) {
		t.Errorf("got kids %v in the complete JWKS, want %v", got, want)
	}

	for name, c := range map[string]struct {
		replica    *fixture
		want       vaultkeys.KeySet
		algorithms string
	}{
		"default":              {f, before.rings.JWKS(), "[ES256]"},
		"publish_post_quantum": {published, complete, "[ML-DSA-44 ES256]"},
	} {
		got := c.replica.rings.JWKS().Standard()
		expect.Equal(t, name+": Body", got.Body, c.want.Body)
		expect.Equal(t, name+": ETag", got.ETag, c.want.ETag)
		expect.Equal(t, name+": number of keys", len(got.Keys), len(c.want.Keys))
		expect.Equal(t, name+": MaxAge", got.MaxAge, c.want.MaxAge)
		if got := fmt.Sprint(c.replica.rings.Algorithms()); got != c.algorithms {
			t.Errorf("%s: got algorithms %s, want %s", name, got, c.algorithms)
		}
	}
}

func TestMirrorIsComparedWithItsDocument(t *testing.T) {
	t.Parallel()
	empty := func(vaultkeys.KeySet) string { return `{"keys":[]}` }
	standard := func(s vaultkeys.KeySet) string { return string(s.Standard().Body) }
	complete := func(s vaultkeys.KeySet) string { return string(s.Body) }

	for name, c := range map[string]struct {
		path    string
		publish bool
		content func(vaultkeys.KeySet) string
		lagging string
	}{
		"standard":                   {path: "/jwks.json", content: standard},
		"empty standard":             {path: "/jwks.json", content: empty, lagging: "es"},
		"empty standard with ML-DSA": {path: "/jwks.json", publish: true, content: empty, lagging: "es pq"},
		"complete":                   {path: "/jwks-all.json", content: complete},
		"complete without ML-DSA":    {path: "/jwks-all.json?v=1", content: standard, lagging: "pq"},
	} {
		t.Run(name, func(t *testing.T) {
			m := &fakeMirror{}
			server := httptest.NewServer(m)
			t.Cleanup(server.Close)
			f := newFixture(t, func(cfg *vaultkeys.RingsConfig) {
				cfg.JWKSMirrors, cfg.PublishPostQuantum = []string{server.URL + c.path}, c.publish
			}, ring("es", signer.ES256), ring("pq", signer.MLDSA44))
			f.Advance(publishDelay)
			f.load(t)
			m.set(c.content(f.rings.JWKS()))
			vaultkeys.MirrorPoller(f.rings)(t.Context())
			f.load(t)

			var lagging []string
			for _, a := range f.rings.Alarms() {
				lagging = append(lagging, a.Ring)
			}
			if got := strings.Join(lagging, " "); got != c.lagging {
				t.Errorf("got alarms for %q, want %q", got, c.lagging)
			}
		})
	}
}
