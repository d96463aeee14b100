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
	"signet/testutil/clocktest"
	"signet/testutil/metrictest"
	"signet/vaultkeys"
	"signet/vaultkeys/lifecycle"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaulttest"
)

// newClock returns a clock that moves only when a test advances it.
func newClock() *clocktest.Clock { return clocktest.New(time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)) }

const (
	publishDelay    = 24 * time.Hour
	maxTTL          = time.Hour
	refreshInterval = 10 * time.Second
)

var policy = lifecycle.Policy{PublishDelay: publishDelay, MaxTTL: maxTTL, RefreshInterval: refreshInterval}

// fixture is a replica with its rings in a fake Vault, and a clock that both use.
type fixture struct {
	*clocktest.Clock
	vault *vaulttest.Fake
	rings *vaultkeys.Rings
	log   *bytes.Buffer
	reg   *prometheus.Registry
}

// ring returns the configuration of a ring with the policy above.
func ring(name string, alg signer.Algorithm) vaultkeys.RingConfig {
	return vaultkeys.RingConfig{Name: name, Algorithm: alg, Policy: policy}
}

// newFixture returns a fake Vault with a key for each of the given rings, and a replica that has not read
// the keys yet. If no ring is given, there is one for ES256, named "es". edit may change the replica's
// configuration.
func newFixture(t *testing.T, edit func(*vaultkeys.RingsConfig), rings ...vaultkeys.RingConfig) *fixture {
	t.Helper()
	clock := newClock()
	vault := vaulttest.New(clock.Now)
	vault.Strict = true // refuse what the policy of a replica's Vault token refuses
	if len(rings) == 0 {
		rings = []vaultkeys.RingConfig{ring("es", signer.ES256)}
	}
	for _, r := range rings {
		vault.CreateKey(r.Name, transit.ParamsOf(r.Algorithm, r.RSABits).KeyType)
	}
	return newReplica(clock, vault, edit, rings)
}

// newReplica returns a replica that has not read its rings yet. The keys of the rings must exist in the fake
// Vault. edit may change the replica's configuration.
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

// newSynctestRings returns rings for a test in a bubble of package synctest. Their clock is time.Now, which
// shows the bubble's simulated time.
func newSynctestRings(vault transit.Vault, rings ...vaultkeys.RingConfig) *vaultkeys.Rings {
	return vaultkeys.NewRings(vaultkeys.RingsConfig{
		Vault: vault, Rings: rings, RefreshInterval: refreshInterval, ClockSkew: 5 * time.Second,
		Logger: slog.New(slog.DiscardHandler),
	})
}

// load has the replica read its rings, and fails the test on an error.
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

// signing returns the key version with which a ring signs now, and fails the test if there is none.
func (f *fixture) signing(t *testing.T, ring string) signer.Key {
	t.Helper()
	k, err := f.rings.SigningKey(ring)
	if err != nil {
		t.Fatalf("SigningKey(%q): %v", ring, err)
	}
	return k
}

// verifies reports whether the replica verifies tokens with a kid.
func (f *fixture) verifies(kid string) bool {
	_, ok := f.rings.VerificationKey(kid)
	return ok
}

// kids returns the kids of the replica's JWK set.
func (f *fixture) kids(t *testing.T) []string {
	t.Helper()
	return kidsOf(t, f.rings.JWKS().Body)
}

// kidsOf returns the kids of a JWK set, in order, as go-jose reads them. It fails the test if a key is
// not a valid public key for signatures. t is a *testing.T or, in tests with package rapid, a *rapid.T.
func kidsOf(t rapid.TB, body []byte) []string {
	t.Helper()
	var set jose.JSONWebKeySet
	if err := json.Unmarshal(body, &set); err != nil {
		t.Fatalf("JWKS: %v", err)
	}
	kids := []string{}
	for _, k := range set.Keys {
		if !k.IsPublic() || !k.Valid() || k.Use != "sig" || k.Algorithm == "" {
			t.Fatalf("JWKS has a bad key: %+v", k)
		}
		kids = append(kids, k.KeyID)
	}
	return kids
}

// alarmCount returns how often an alarm of a ring was counted in the metrics.
func (f *fixture) alarmCount(t *testing.T, ring, kind string) float64 {
	t.Helper()
	return metrictest.Sum(t, f.reg, "signet_ring_alarms_total", ring, kind)
}

// alarmKinds returns the kinds of the present alarms, separated by spaces.
func (f *fixture) alarmKinds() string {
	var kinds []string
	for _, a := range f.rings.Alarms() {
		kinds = append(kinds, a.Kind)
	}
	return strings.Join(kinds, " ")
}

// esKID returns the kid of a version of ring "es": the thumbprint of its public key in the fake.
func esKID(t *testing.T, f *fixture, version int) string {
	t.Helper()
	kid, err := vaultkeys.Thumbprint(f.vault.Public("es", version))
	if err != nil {
		t.Fatal(err)
	}
	return kid
}
