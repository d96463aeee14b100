package vaultkeys_test

import (
	"errors"
	"testing"
	"time"

	"pgregory.net/rapid"

	"signet/signer"
	"signet/testutil/clocktest"
	"signet/vaultkeys"
	"signet/vaultkeys/vaulttest"
)

// simulation is a fake Vault with two rings, and two replicas that read them. Random actions change the
// rings.
type simulation struct {
	*clocktest.Clock
	vault    *vaulttest.Fake
	replicas [2]*vaultkeys.Rings
	revoked  string // a kid of ring "es" that the configuration revokes from the start

	sealed bool // whether Vault is sealed
	// orderly is true until a version is hidden or a key is replaced. Until then, both replicas must give
	// the same answers. Afterwards their answers may differ, because they depend on when each replica has
	// read the ring.
	orderly bool
	rings   map[string]*ringNumbers // by name
}

// ringNumbers has the version numbers of a ring in Vault.
type ringNumbers struct {
	latest int
	minDec int // min_decryption_version
	minEnc int // min_encryption_version
}

var ringNames = []string{"es", "ed"}

// newSimulation returns a simulation in which both replicas have read the rings. Ring "es" has two
// versions, of which the second one is revoked.
func newSimulation(t *rapid.T) *simulation {
	s := &simulation{Clock: newClock(), orderly: true, rings: map[string]*ringNumbers{}}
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
			Vault: s.vault, Now: s.Now, RevokedKIDs: []string{kid},
			Rings: []vaultkeys.RingConfig{ring("es", signer.ES256), ring("ed", signer.EdDSA)},
		})
		if err := s.replicas[i].Load(t.Context()); err != nil {
			t.Fatalf("Load: %v", err)
		}
	}
	return s
}

// createKey creates the key of a ring. It replaces an older key.
func (s *simulation) createKey(ring string) {
	s.vault.CreateKey(ring, map[string]string{"es": "ecdsa-p256", "ed": "ed25519"}[ring])
	s.rings[ring] = &ringNumbers{latest: 1, minDec: 1}
}

// actions returns the actions that the simulation draws from, by name. The empty name has a special
// meaning for package rapid: it calls check after each action.
func (s *simulation) actions() map[string]func(*rapid.T) {
	anyRing := rapid.SampledFrom(ringNames)
	return map[string]func(*rapid.T){
		"rotate": func(t *rapid.T) {
			name := anyRing.Draw(t, "ring")
			s.rings[name].latest++
			lag := time.Duration(rapid.IntRange(0, 3).Draw(t, "lag")) * time.Hour // of the clock of a Vault node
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
				s.orderly = false
			}
		},
		"recreate": func(t *rapid.T) {
			s.createKey(anyRing.Draw(t, "ring"))
			s.orderly = false
		},
		"seal": func(t *rapid.T) {
			s.sealed = rapid.Bool().Draw(t, "sealed")
			s.vault.Seal(s.sealed)
		},
		"wait":       func(t *rapid.T) { s.Advance(time.Duration(rapid.IntRange(1, 30).Draw(t, "hours")) * time.Hour) },
		"read":       s.read,
		"read again": s.read, // the same action under two names is drawn twice as often
		"":           s.check,
	}
}

// read has both replicas read the rings. The reads may fail, because Vault is sealed or lists no version.
func (s *simulation) read(t *rapid.T) {
	s.Advance(time.Second) // past the shortest time between two reads
	for _, r := range s.replicas {
		if err := r.Load(t.Context()); err != nil && !errors.Is(err, signer.ErrUnavailable) {
			t.Fatalf("Load: %v", err)
		}
	}
}

// check fails the test if a replica signs with a key that it does not publish. It also fails the test if
// the replicas sign with different keys or publish different ones, although they got the same answers from
// Vault.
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
		if s.orderly && (keys[0].KID != keys[1].KID || (errs[0] == nil) != (errs[1] == nil)) {
			t.Fatalf("replicas that got the same answer from Vault sign with %+v and %+v", keys[0], keys[1])
		}
	}
	first, second := s.replicas[0].JWKS(), s.replicas[1].JWKS()
	if !first.Loaded || !second.Loaded {
		t.Fatal("the set was unloaded")
	}
	if s.orderly && first.ETag != second.ETag {
		t.Fatalf("replicas that got the same answer from Vault publish different sets:\n%s\n%s", first.Body, second.Body)
	}
}

// checkSigningKey fails the test unless the key that signs is published once, verifies, and is not
// revoked.
func (s *simulation) checkSigningKey(t *rapid.T, r *vaultkeys.Rings, k signer.Key) {
	kids := kidsOf(t, r.JWKS().Body)
	published := map[string]int{}
	for _, kid := range kids {
		published[kid]++
	}
	if published[k.KID] != 1 {
		t.Fatalf("the signing kid %s is in the JWKS %d times: %v", k.KID, published[k.KID], kids)
	}
	if k.KID == s.revoked || published[s.revoked] > 0 {
		t.Fatal("a revoked kid signs or is published")
	}
	if v, ok := r.VerificationKey(k.KID); !ok || v.Ring != k.Ring || v.Version != k.Version || v.KID != k.KID {
		t.Fatalf("the signing key verifies as %+v, %v", v, ok)
	}
	if kid, err := vaultkeys.Thumbprint(k.Public); err != nil || kid != k.KID {
		t.Fatalf("kid %s does not name its key: %v", k.KID, err)
	}
}

// Operators rotate and replace keys and raise their minimum versions, in any order, and Vault is sealed at
// times. Whatever happens, a replica signs only with keys that it publishes and that are not revoked.
func TestWhateverOperatorsDo(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) { t.Repeat(newSimulation(t).actions()) })
}
