package vaultkeys_test

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/prometheus/client_golang/prometheus"
	"pgregory.net/rapid"

	"signet/signer"
	"signet/testutil"
	"signet/testutil/clocktest"
	"signet/vaultkeys"
	"signet/vaultkeys/lifecycle"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/transitparams"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaulttest"
)

func newClock() *clocktest.Clock { return clocktest.New(time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)) }

const (
	publishDelay    = 24 * time.Hour
	maxTTL          = time.Hour
	refreshInterval = 10 * time.Second
)

var policy = lifecycle.Policy{PublishDelay: publishDelay, MaxTTL: maxTTL, RefreshInterval: refreshInterval}

// A fixture is a replica and a fake Vault that share a fake clock.
type fixture struct {
	*clocktest.Clock
	vault *vaulttest.Fake
	rings *vaultkeys.Rings
	log   *bytes.Buffer
	reg   *prometheus.Registry
}

func ring(name string, alg signer.Algorithm) vaultkeys.RingConfig {
	return vaultkeys.RingConfig{Name: name, Algorithm: alg, Policy: policy}
}

// newFixture returns a replica that has not loaded its rings yet, and a fake Vault with a
// key for each ring. If no rings are given, it uses a single ES256 ring named "es". The
// edit function, if non-nil, adjusts the configuration.
func newFixture(t *testing.T, edit func(*vaultkeys.RingsConfig), rings ...vaultkeys.RingConfig) *fixture {
	t.Helper()
	clock := newClock()
	vault := vaulttest.New(clock.Now)
	vault.Strict = true // enforce the replica's Vault policy
	if len(rings) == 0 {
		rings = []vaultkeys.RingConfig{ring("es", signer.ES256)}
	}
	for _, r := range rings {
		vault.CreateKey(r.Name, transitparams.Of(r.Algorithm, r.RSABits).KeyType)
	}
	return newReplica(clock, vault, edit, rings)
}

// newReplica is like newFixture but uses an existing Vault, which must already contain the
// keys.
func newReplica(clock *clocktest.Clock, vault *vaulttest.Fake, edit func(*vaultkeys.RingsConfig), rings []vaultkeys.RingConfig) *fixture {
	f := &fixture{Clock: clock, vault: vault, log: &bytes.Buffer{}, reg: prometheus.NewRegistry()}
	cfg := vaultkeys.RingsConfig{
		Vault: f.vault, Rings: rings, RefreshInterval: refreshInterval, JWKSMaxAge: 5 * time.Minute, StaleIfError: time.Hour,
		ClockSkew: 5 * time.Second, Now: f.Now, Logger: slog.New(slog.NewTextHandler(f.log, nil)), Registerer: f.reg,
	}
	if edit != nil {
		edit(&cfg)
	}
	f.rings = vaultkeys.NewRings(cfg)
	return f
}

// newSynctestRings returns rings that use time.Now, for use in a synctest bubble.
func newSynctestRings(vault transit.Vault, rings ...vaultkeys.RingConfig) *vaultkeys.Rings {
	return vaultkeys.NewRings(vaultkeys.RingsConfig{
		Vault: vault, Rings: rings, RefreshInterval: refreshInterval, ClockSkew: 5 * time.Second,
		Logger: slog.New(slog.DiscardHandler),
	})
}

func (f *fixture) load(t *testing.T) {
	t.Helper()
	if err := f.rings.Load(t.Context()); err != nil {
		t.Fatalf("Load: %v", err)
	}
}

// failReadsOf makes every read of a ring's key fail.
func (f *fixture) failReadsOf(ring string) {
	f.vault.Fail(func(_, path string) error {
		if path == "transit/keys/"+ring {
			return vaultapi.ErrUnavailable
		}
		return nil
	})
}

// signingKey returns the ring's signing key, failing the test if there is none.
func (f *fixture) signingKey(t *testing.T, ring string) signer.Key {
	t.Helper()
	k, err := f.rings.SigningKey(ring)
	if err != nil {
		t.Fatalf("SigningKey(%q): %v", ring, err)
	}
	return k
}

// verifies reports whether kid resolves to a verification key.
func (f *fixture) verifies(kid string) bool {
	_, ok := f.rings.VerificationKey(kid)
	return ok
}

// kids returns the kids in the replica's JWKS.
func (f *fixture) kids(t *testing.T) []string {
	t.Helper()
	return kidsOf(t, f.rings.JWKS().Body)
}

// kidsOf parses a JWKS with go-jose and returns its kids in order. It fails the test
// unless every key is a valid public signature key.
func kidsOf(t rapid.TB, body []byte) []string {
	t.Helper()
	var set jose.JSONWebKeySet
	if err := json.Unmarshal(body, &set); err != nil {
		t.Fatalf("JWKS: %v", err)
	}
	kids := []string{}
	for _, k := range set.Keys {
		if !k.IsPublic() || !k.Valid() {
			t.Fatalf("JWKS key %s is not a valid public key: %+v", k.KeyID, k)
		}
		if k.Use != "sig" {
			t.Fatalf("JWKS key %s has use %q, want sig", k.KeyID, k.Use)
		}
		if k.Algorithm == "" {
			t.Fatalf("JWKS key %s has no alg", k.KeyID)
		}
		kids = append(kids, k.KeyID)
	}
	return kids
}

// alarmCount returns the value of the ring's alarm counter.
func (f *fixture) alarmCount(t *testing.T, ring, kind string) float64 {
	t.Helper()
	return testutil.MetricSum(t, f.reg, "signet_ring_alarms_total", ring, kind)
}

// alarmKinds returns the active alarm kinds, separated by spaces.
func (f *fixture) alarmKinds() string {
	var kinds []string
	for _, a := range f.rings.Alarms() {
		kinds = append(kinds, a.Kind)
	}
	return strings.Join(kinds, " ")
}

// esKID returns the kid (the JWK thumbprint) of the given version of ring "es".
func esKID(t *testing.T, f *fixture, version int) string {
	t.Helper()
	kid, err := vaultkeys.Thumbprint(f.vault.Public("es", version))
	if err != nil {
		t.Fatal(err)
	}
	return kid
}
