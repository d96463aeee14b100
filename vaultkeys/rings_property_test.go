package vaultkeys_test

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"pgregory.net/rapid"

	"signet/signer"
	"signet/testutil/clocktest"
	"signet/vaultkeys"
	"signet/vaultkeys/vaulttest"
)

// A simulation applies random actions to two rings in a fake Vault while two replicas read
// them.
type simulation struct {
	*clocktest.Clock
	vault    *vaulttest.Fake
	replicas [2]*vaultkeys.Rings
	revoked  string // a kid of ring "es" that is revoked in the configuration

	sealed bool
	// mustAgree is true until a version is hidden or a key is replaced. After that, the
	// replicas may disagree, depending on when each read the ring.
	mustAgree bool
	rings     map[string]*ringVersions // by name

	jwksKIDs map[string][]string // caches kidsOf by JWKS, which most actions leave unchanged
}

// ringVersions tracks a ring's version numbers in Vault.
type ringVersions struct {
	latest int
	minDec int // min_decryption_version
	minEnc int // min_encryption_version
}

var ringNames = []string{"es", "ed"}

// newSimulation returns a simulation with both replicas loaded. Version 2 of ring "es" is
// revoked.
func newSimulation(t *rapid.T) *simulation {
	s := &simulation{Clock: newClock(), mustAgree: true, rings: map[string]*ringVersions{}, jwksKIDs: map[string][]string{}}
	s.vault = vaulttest.New(s.Now)
	s.createKey("es")
	s.createKey("ed")
	s.vault.Rotate("es")
	s.rings["es"].latest = 2
	kid, err := vaultkeys.Thumbprint(s.vault.Public("es", 2))
	if err != nil {
		t.Fatal(err)
	}
	s.revoked = kid
	for i := range s.replicas {
		s.replicas[i] = vaultkeys.NewRings(vaultkeys.RingsConfig{
			Vault: s.vault, Now: s.Now, RevokedKIDs: []string{kid}, Logger: slog.New(slog.DiscardHandler),
			Rings: []vaultkeys.RingConfig{ring("es", signer.ES256), ring("ed", signer.EdDSA)},
		})
		if err := s.replicas[i].Load(t.Context()); err != nil {
			t.Fatalf("Load: %v", err)
		}
	}
	return s
}

// createKey creates or replaces the ring's key.
func (s *simulation) createKey(ring string) {
	s.vault.CreateKey(ring, map[string]string{"es": "ecdsa-p256", "ed": "ed25519"}[ring])
	s.rings[ring] = &ringVersions{latest: 1, minDec: 1}
}

// actions returns the actions for [rapid.T.Repeat]. The action with the empty name checks
// the invariants, and rapid runs it after each of the other actions.
func (s *simulation) actions() map[string]func(*rapid.T) {
	anyRing := rapid.SampledFrom(ringNames)

	return map[string]func(*rapid.T){
		"rotate": func(t *rapid.T) {
			name := anyRing.Draw(t, "ring")
			s.rings[name].latest++
			lag := time.Duration(rapid.IntRange(0, 3).Draw(t, "lag")) * time.Hour // how far the Vault node's clock is behind
			s.vault.RotateAt(name, s.Now().Add(-lag))
		},
		"minimums": func(t *rapid.T) {
			name := anyRing.Draw(t, "ring")
			r := s.rings[name]
			r.minDec = rapid.IntRange(r.minDec, r.latest).Draw(t, "dec")
			r.minEnc = rapid.IntRange(max(r.minDec, r.minEnc), r.latest).Draw(t, "enc")
			s.vault.SetMinimums(name, vaulttest.Minimums{MinDec: r.minDec, MinEnc: r.minEnc})
		},
		"hide or show a version": func(t *rapid.T) {
			name := anyRing.Draw(t, "ring")
			r := s.rings[name]
			version := rapid.IntRange(1, r.latest).Draw(t, "version")

			// Hiding the only version would merely make all reads of the ring fail.
			if r.latest > r.minDec {
				s.vault.Hide(name, version, rapid.Bool().Draw(t, "hide"))
				s.mustAgree = false
			}
		},
		"recreate": func(t *rapid.T) {
			s.createKey(anyRing.Draw(t, "ring"))
			s.mustAgree = false
		},
		"seal": func(t *rapid.T) {
			s.sealed = rapid.Bool().Draw(t, "sealed")
			s.vault.Seal(s.sealed)
		},
		"wait":       func(t *rapid.T) { s.Advance(time.Duration(rapid.IntRange(1, 30).Draw(t, "hours")) * time.Hour) },
		"read":       s.read,
		"read again": s.read, // listed twice to double its weight
		"":           s.check,
	}
}

// read reloads both replicas. Load is allowed to fail, because Vault may be sealed or may
// list no versions.
func (s *simulation) read(t *rapid.T) {
	s.Advance(time.Second) // exceed the minimum interval between reads
	for _, r := range s.replicas {
		if err := r.Load(t.Context()); err != nil && !errors.Is(err, signer.ErrUnavailable) {
			t.Fatalf("Load: %v", err)
		}
	}
}

// check verifies that each replica publishes its signing keys, and that the replicas agree
// with each other if they received the same Vault responses.
func (s *simulation) check(t *rapid.T) {
	for _, name := range ringNames {
		var keys [2]signer.Key
		var errs [2]error
		for i, r := range s.replicas {
			keys[i], errs[i] = r.SigningKey(name)
			if errs[i] == nil {
				s.checkSigningKey(t, r, keys[i])
			} else if !errors.Is(errs[i], signer.ErrUnavailable) {
				t.Fatalf("SigningKey: %v", errs[i])
			}
		}
		if s.mustAgree && (keys[0].KID != keys[1].KID || (errs[0] == nil) != (errs[1] == nil)) {
			t.Fatalf("replicas with the same Vault responses sign with %+v and %+v", keys[0], keys[1])
		}
	}
	first, second := s.replicas[0].JWKS(), s.replicas[1].JWKS()
	if !first.Loaded || !second.Loaded {
		t.Fatal("JWKS is not loaded")
	}
	if s.mustAgree && first.ETag != second.ETag {
		t.Fatalf("replicas with the same Vault responses publish different key sets:\n%s\n%s", first.Body, second.Body)
	}
}

// checkSigningKey checks that k is published exactly once, is available for verification
// and is not revoked.
func (s *simulation) checkSigningKey(t *rapid.T, r *vaultkeys.Rings, k signer.Key) {
	body := r.JWKS().Body
	kids, parsed := s.jwksKIDs[string(body)]
	if !parsed {
		kids = kidsOf(t, body)
		s.jwksKIDs[string(body)] = kids
	}

	published := map[string]int{}
	for _, kid := range kids {
		published[kid]++
	}

	if published[k.KID] != 1 {
		t.Fatalf("the signing kid %s is in the JWKS %d times: %v", k.KID, published[k.KID], kids)
	}
	if k.KID == s.revoked || published[s.revoked] > 0 {
		t.Fatal("a revoked key is used for signing or is published")
	}

	v, ok := r.VerificationKey(k.KID)
	if !ok {
		t.Fatalf("the signing kid %s has no verification key", k.KID)
	}

	if v.Ring != k.Ring || v.Version != k.Version {
		t.Fatalf("the verification key is %s version %d, want %s version %d", v.Ring, v.Version, k.Ring, k.Version)
	}
	if v.KID != k.KID {
		t.Fatalf("the verification key has kid %s, want %s", v.KID, k.KID)
	}
	if kid, err := vaultkeys.Thumbprint(k.Public); err != nil || kid != k.KID {
		t.Fatalf("kid %s is not its key's thumbprint: %v", k.KID, err)
	}
}

// Replicas sign only with published, unrevoked keys, no matter how an operator rotates or
// replaces keys, raises their minimum versions, or seals Vault.
func TestRandomOperatorActions(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) { t.Repeat(newSimulation(t).actions()) })
}
