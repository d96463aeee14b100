package vaultkeys_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"maps"
	"strings"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"signet/signer"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
)

// kidNotes implements vaultkeys.KIDStore in memory. In the product the notes are in Redis, and all replicas
// share them.
//
// For an HS256 version, there are notes of its kid and of a proof. The proof is the HMAC of
// vaultkeys.KIDLabel under the version, in base64. The kid is the SHA-256 of that HMAC. Vault computes no
// HMAC with a fenced version, which is below min_encryption_version, but still verifies the proof.
type kidNotes struct {
	mu     sync.Mutex
	kids   map[string]map[int]string // by ring and version
	proofs map[string]map[int]string // by ring and version
	err    error                     // what every call returns; nil = calls succeed
	broken string                    // a ring whose kids cannot be read; "" = all can be read
	writes int                       // how often a kid was noted, without the proofs
}

func newKIDNotes() *kidNotes {
	return &kidNotes{kids: map[string]map[int]string{}, proofs: map[string]map[int]string{}}
}

func (n *kidNotes) Save(_ context.Context, ring string, version int, kid string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.err != nil {
		return n.err
	}
	n.writes++
	setNote(n.kids, ring, version, kid)
	return nil
}

func (n *kidNotes) SaveProof(_ context.Context, ring string, version int, proof string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.err == nil {
		setNote(n.proofs, ring, version, proof)
	}
	return n.err
}

// setNote sets the note of a version. notes are the kids or the proofs of a kidNotes.
func setNote(notes map[string]map[int]string, ring string, version int, text string) {
	if notes[ring] == nil {
		notes[ring] = map[int]string{}
	}
	notes[ring][version] = text
}

func (n *kidNotes) Load(_ context.Context, ring string) (map[int]string, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if ring == n.broken {
		return nil, errRedisDown
	}
	return maps.Clone(n.kids[ring]), n.err
}

func (n *kidNotes) LoadProofs(_ context.Context, ring string) (map[int]string, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return maps.Clone(n.proofs[ring]), n.err
}

var errRedisDown = errors.New("connection refused")

// newFencedFixture returns a replica with an HS256 ring "hs" that has two versions. Version 1 is
// fenced, so replicas that start later cannot learn its kid from Vault.
//
// newFencedFixture also returns that kid, and the notes that the replica made before version 1 was
// fenced.
func newFencedFixture(t *testing.T) (f *fixture, notes *kidNotes, fencedKID string) {
	t.Helper()
	notes = newKIDNotes()
	f = newFixture(t, withNotes(notes), ring("es", signer.ES256), ring("hs", signer.HS256))
	f.load(t)
	f.noteKIDs(t)
	fencedKID = f.signing(t, "hs").KID

	f.vault.Rotate("hs")
	f.vault.Deactivate("hs", 2)
	f.load(t)
	return f, notes, fencedKID
}

// withNotes configures a replica that uses notes.
func withNotes(notes vaultkeys.KIDStore) func(*vaultkeys.RingsConfig) {
	return func(c *vaultkeys.RingsConfig) { c.KIDs = notes }
}

// noteKIDs has a replica note the kids and proofs of its rings.
func (f *fixture) noteKIDs(t *testing.T) {
	t.Helper()
	noteKIDs := vaultkeys.KIDNoter(f.rings)
	noteKIDs(t.Context())
}

func bothRings() []vaultkeys.RingConfig {
	return []vaultkeys.RingConfig{ring("hs", signer.HS256), ring("es", signer.ES256)}
}

// wantVersion1 fails the test unless tokens with a kid verify with version 1.
func (f *fixture) wantVersion1(t *testing.T, kid string) {
	t.Helper()
	if k, ok := f.rings.VerificationKey(kid); !ok || k.Version != 1 {
		t.Fatalf("kid %q verifies: %v, with %+v; want version 1\n%s", kid, ok, k, f.log)
	}
}

// wantUnknown fails the test if tokens with a kid verify.
func (f *fixture) wantUnknown(t *testing.T, kid string) {
	t.Helper()
	if k, ok := f.rings.VerificationKey(kid); ok {
		t.Fatalf("kid %q verifies with %+v\n%s", kid, k, f.log)
	}
}

// A replica starts after version 1 was fenced. It learns the kid of version 1 from another replica's
// note, and can verify that version's tokens.
func TestKIDOfAFencedVersionIsRecalled(t *testing.T) {
	t.Parallel()
	f, notes, fencedKID := newFencedFixture(t)
	late := newReplica(f.Clock, f.vault, withNotes(notes), bothRings())
	late.load(t)
	late.wantVersion1(t, fencedKID)
	if key := late.signing(t, "hs"); key.Version != 2 {
		t.Fatalf("signs with %+v", key)
	}
	if late.alarmKinds() != "" || late.alarmCount(t, "hs", "kid_unknown") != 0 {
		t.Fatalf("alarm: %s", late.log)
	}
	want := `
# HELP signet_ring_versions Key versions of a ring by state.
# TYPE signet_ring_versions gauge
signet_ring_versions{ring="es",state="active"} 1
signet_ring_versions{ring="es",state="barred"} 0
signet_ring_versions{ring="es",state="published"} 0
signet_ring_versions{ring="es",state="retiring"} 0
signet_ring_versions{ring="es",state="revoked"} 0
signet_ring_versions{ring="es",state="vanished"} 0
signet_ring_versions{ring="hs",state="active"} 1
signet_ring_versions{ring="hs",state="barred"} 0
signet_ring_versions{ring="hs",state="published"} 0
signet_ring_versions{ring="hs",state="retiring"} 1
signet_ring_versions{ring="hs",state="revoked"} 0
signet_ring_versions{ring="hs",state="vanished"} 0
`
	if err := testutil.GatherAndCompare(late.reg, strings.NewReader(want), "signet_ring_versions"); err != nil {
		t.Error(err)
	}

	// The new replica notes the kid of version 2 of ring "hs". It does not note the kid of version 1,
	// which it has from a note itself, nor that of ring "es", which is noted already.
	writesBefore := notes.writes
	late.noteKIDs(t)
	if n := notes.writes - writesBefore; n != 1 {
		t.Errorf("%d notes, want 1", n)
	}

	// Somebody lowers min_encryption_version. Then Vault computes the kid of version 1 again, and a
	// false note does no harm.
	setNote(notes.proofs, "hs", 1, "false")
	f.vault.Deactivate("hs", 1)
	late.load(t)
	late.wantVersion1(t, fencedKID)

	f.vault.Retire("hs", 2)
	late.load(t)
	late.wantUnknown(t, fencedKID)
}

// A replica starts after version 1 was fenced, and Redis cannot be read. So the kid of version 1 is
// unknown, and there is an alarm. Each read of the ring tries again to read the notes, until it
// succeeds.
func TestRecallIsTriedAgain(t *testing.T) {
	t.Parallel()
	f, notes, fencedKID := newFencedFixture(t)
	notes.err = errRedisDown
	late := newReplica(f.Clock, f.vault, withNotes(notes), bothRings())
	for range 3 {
		late.load(t)
	}
	late.wantUnknown(t, fencedKID)
	if late.alarmKinds() != "kid_unknown" || late.alarmCount(t, "hs", "kid_unknown") != 3 {
		t.Fatalf("alarms %q, counted %v times", late.alarmKinds(), late.alarmCount(t, "hs", "kid_unknown"))
	}
	log := late.log.String()
	if strings.Count(log, "cannot be recalled") != 1 || strings.Count(log, "alarm=kid_unknown") != 1 {
		t.Fatalf("want one line about Redis and one about the kid:\n%s", log)
	}
	if n := f.vault.Calls("write", "transit/hmac/hs"); n != 4 { // two replicas asked once for each of two versions
		t.Errorf("Vault was asked %d times, want 4", n)
	}

	notes.err = nil
	late.load(t)
	late.wantVersion1(t, fencedKID)
	if late.alarmKinds() != "" {
		t.Fatalf("the alarm still holds: %q", late.alarmKinds())
	}

	// A kid that was recalled stays known while Redis is down.
	notes.err = errRedisDown
	late.load(t)
	late.wantVersion1(t, fencedKID)

	// After a new login the replica asks for all kids again, because it may have logged in to another
	// Vault.
	notes.err = nil
	f.vault.Login()
	late.load(t)
	late.wantVersion1(t, fencedKID)
}

// newRevokingReplica starts another replica, which knows version 1 of ring "hs" only from the notes. Its
// configuration revokes the kid of that version.
func newRevokingReplica(f *fixture, notes *kidNotes, revokedKID string) *fixture {
	return newReplica(f.Clock, f.vault, func(c *vaultkeys.RingsConfig) {
		c.KIDs = notes
		c.RevokedKIDs = []string{revokedKID}
	}, bothRings())
}

// A thief has the key of version 1, whose kid is revoked. The thief signs a token with another kid in its
// header, and writes notes to Redis which say that version 1 has this kid. If a replica believed them, the
// token would be valid. So a replica must ignore a note of a kid, unless Vault confirms the proof of that kid.
func TestRevokedVersionGetsNoOtherKID(t *testing.T) {
	t.Parallel()
	f, notes, revokedKID := newFencedFixture(t)
	trueProof := notes.proofs["hs"][1]
	f.vault.Deactivate("hs", 1) // for a moment, because Vault computes no HMAC with a fenced version
	otherLabel := proofOf(t, f, 1, "alias")
	f.vault.Deactivate("hs", 2)

	for name, c := range map[string]struct {
		proof    string // the noted proof; "" = none
		warnings int    // how many log lines say that the proof is false
		alarm    string
	}{
		"no proof": {proof: "", warnings: 0, alarm: "kid_unknown"},
		// The replica learns the revoked kid, and sees that Vault still lists the version.
		"the true proof": {proof: trueProof, warnings: 0, alarm: "revoked_listed"},

		"an invented proof":            {proof: inventedProof(sha256.Size), warnings: 1, alarm: "kid_unknown"},
		"the proof of a newer version": {proof: proofOf(t, f, 2, vaultkeys.KIDLabel), warnings: 1, alarm: "kid_unknown"},
		"the HMAC of another label":    {proof: otherLabel, warnings: 1, alarm: "kid_unknown"},
		"a proof that is too long":     {proof: inventedProof(sha256.Size + 3), warnings: 1, alarm: "kid_unknown"},
		"a proof that is not base64":   {proof: "?", warnings: 1, alarm: "kid_unknown"},
	} {
		t.Run(name, func(t *testing.T) {
			notedKID := kidOfProof(c.proof)
			setNote(notes.kids, "hs", 1, notedKID)
			setNote(notes.proofs, "hs", 1, c.proof)
			requestsBefore := f.vault.Calls("write", "transit/verify/hs")
			late := newRevokingReplica(f, notes, revokedKID)
			for range 3 {
				late.load(t)
			}

			for _, kid := range []string{revokedKID, notedKID} {
				// The kid of version 2 may verify, but not with version 1.
				if k, ok := late.rings.VerificationKey(kid); ok && k.Version == 1 {
					t.Errorf("kid %q verifies with %+v", kid, k)
				}
			}
			if n := strings.Count(late.log.String(), "is false and ignored"); n != c.warnings {
				t.Errorf("%d warnings, want %d:\n%s", n, c.warnings, late.log)
			}
			if got := late.alarmKinds(); got != c.alarm {
				t.Errorf("alarms %q, want %q", got, c.alarm)
			}
			// The replica asks Vault about a proof only once, however often it reads the ring.
			if n := f.vault.Calls("write", "transit/verify/hs") - requestsBefore; n > 1 {
				t.Errorf("Vault was asked %d times, want once at most", n)
			}
		})
	}
}

// The note of a proof is missing or false, so a replica that starts late does not know the kid of version 1.
// Then the first replica, which has the proof from Vault, corrects the note. Now the late replica knows the
// kid, and sees that it is revoked.
func TestFalseProofIsCorrected(t *testing.T) {
	t.Parallel()
	for name, proof := range map[string]string{
		"no proof":                   "",
		"an invented proof":          inventedProof(sha256.Size),
		"a proof that is not base64": "?",
	} {
		t.Run(name, func(t *testing.T) {
			f, notes, revokedKID := newFencedFixture(t)
			trueProof := notes.proofs["hs"][1]
			setNote(notes.kids, "hs", 1, kidOfProof(proof))
			setNote(notes.proofs, "hs", 1, proof)
			late := newRevokingReplica(f, notes, revokedKID)
			late.load(t)
			if got := late.alarmKinds(); got != "kid_unknown" {
				t.Errorf("before the correction: alarms %q, want %q", got, "kid_unknown")
			}

			f.noteKIDs(t)
			if got := notes.proofs["hs"][1]; got != trueProof {
				t.Errorf("the noted proof is %q, want %q", got, trueProof)
			}
			late.load(t)
			if got := late.alarmKinds(); got != "revoked_listed" {
				t.Errorf("after the correction: alarms %q, want %q", got, "revoked_listed")
			}
			late.wantUnknown(t, revokedKID)
		})
	}
}

// inventedProof returns a text in the form of a proof, whose MAC has so many bytes.
func inventedProof(size int) string {
	return base64.StdEncoding.EncodeToString(bytes.Repeat([]byte("x"), size))
}

// kidOfProof returns the kid that follows from a proof, whether the proof is true or not.
func kidOfProof(proof string) string {
	mac, _ := base64.StdEncoding.DecodeString(proof) // for a proof that is not base64, any kid will do
	sum := sha256.Sum256(mac)
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

// proofOf returns the HMAC of a label under a version of ring "hs", in base64. With
// vaultkeys.KIDLabel that is the proof of the version's kid.
func proofOf(t *testing.T, f *fixture, version int, label string) string {
	t.Helper()
	constants := transit.Deriver{Vault: f.vault}
	mac, err := constants.Derive(t.Context(), "hs", version, label)
	if err != nil {
		t.Fatal(err)
	}
	return base64.StdEncoding.EncodeToString(mac)
}

// If the noted kids of one ring cannot be read, the kids of the other rings are noted all the same.
func TestOneRingsNotesFail(t *testing.T) {
	t.Parallel()
	notes := newKIDNotes()
	notes.broken = "hs"
	f := newFixture(t, withNotes(notes), bothRings()...)
	f.load(t)
	f.noteKIDs(t)
	if notes.kids["es"][1] == "" {
		t.Errorf("the kid of ring es is not noted: %v", notes.kids)
	}
	if notes.proofs["hs"][1] == "" {
		t.Errorf("the proof of ring hs is not noted: %v", notes.proofs)
	}
	if n := strings.Count(f.log.String(), "cannot be noted"); n != 1 {
		t.Errorf("%d log lines about ring hs, want 1:\n%s", n, f.log)
	}
}

// A replica notes each kid once. If that fails, or if the note is lost later, the replica notes the kid
// again.
func TestKIDsAreNoted(t *testing.T) {
	t.Parallel()
	notes := newKIDNotes()
	f := newFixture(t, withNotes(notes), bothRings()...)
	noteKIDs := vaultkeys.KIDNoter(f.rings)
	noteKIDs(t.Context()) // before the first read there is nothing to note

	// Redis is down.
	f.load(t)
	notes.err = errRedisDown
	noteKIDs(t.Context())
	noteKIDs(t.Context())
	if notes.writes != 0 || strings.Count(f.log.String(), "cannot be noted") != 1 {
		t.Fatalf("%d notes\n%s", notes.writes, f.log)
	}

	// Redis is up again, and the key of ring "es" is rotated.
	notes.err = nil
	for range 3 {
		f.load(t)
		noteKIDs(t.Context())
	}
	f.vault.Rotate("es")
	f.load(t)
	noteKIDs(t.Context())
	if notes.writes != 3 { // two versions of "es", and one of "hs"
		t.Fatalf("%d notes, want 3: %v", notes.writes, notes.kids)
	}
	if notes.kids["es"][2] != esKID(t, f, 2) || notes.kids["hs"][1] != f.signing(t, "hs").KID {
		t.Fatalf("noted %v", notes.kids)
	}
	if !strings.Contains(f.log.String(), "noted for other replicas again") || f.alarmKinds() != "" {
		t.Fatalf("log:\n%s", f.log)
	}

	// Redis was emptied. The replica notes all three kids again.
	before := maps.Clone(notes.kids["es"])
	notes.kids = map[string]map[int]string{}
	noteKIDs(t.Context())
	if notes.writes != 6 || !maps.Equal(notes.kids["es"], before) {
		t.Fatalf("%d notes: %v", notes.writes, notes.kids)
	}

	// Another replica has read a newer key from Vault, and has replaced a note of this replica. This
	// replica does not change the note back, and raises no alarm.
	newerKID := kidOfProof("") // any valid kid would do
	setNote(notes.kids, "es", 2, newerKID)
	noteKIDs(t.Context())
	if notes.writes != 6 || f.alarmKinds() != "" {
		t.Fatalf("%d notes, alarms %q", notes.writes, f.alarmKinds())
	}
}

// A key with three versions is replaced while no replica runs. The next replica that starts raises one
// alarm. A later rotation, which adds a version 2, is not taken for another replacement, although there
// is a note about the old version 2.
func TestKeyReplacedWhileNoReplicaRan(t *testing.T) {
	t.Parallel()
	for _, alg := range []signer.Algorithm{signer.ES256, signer.HS256} {
		t.Run(string(alg), func(t *testing.T) {
			t.Parallel()
			rings := []vaultkeys.RingConfig{ring("k", alg)}
			notes := newKIDNotes()
			f := newFixture(t, withNotes(notes), rings...)
			f.vault.Rotate("k")
			f.vault.Rotate("k")
			f.load(t)
			f.noteKIDs(t)
			oldKID := notes.kids["k"][1]

			// The key is replaced, and a second replica starts. The first one does not run any more.
			f.vault.CreateKey("k", transit.ParamsOf(alg, 0).KeyType)
			second := newReplica(f.Clock, f.vault, withNotes(notes), rings)
			noteKIDs := vaultkeys.KIDNoter(second.rings)
			for range 2 {
				second.load(t)
				noteKIDs(t.Context())
			}
			if n := second.alarmCount(t, "k", "key_changed"); n != 1 {
				t.Fatalf("%v alarms, want 1: %s", n, second.log)
			}
			want := vaultkeys.Alarm{Ring: "k", Kind: "key_changed", Version: 1, KID: oldKID, Since: f.Now()}
			if got := second.rings.Alarms(); len(got) != 1 || got[0] != want {
				t.Fatalf("alarms %+v, want %+v", got, want)
			}

			f.vault.Rotate("k")
			second.load(t)
			noteKIDs(t.Context())
			if second.alarmCount(t, "k", "key_changed") != 1 {
				t.Fatalf("a rotation is taken for a replacement: %s", second.log)
			}

			// By now the notes are about the new key, so a third replica must raise no alarm.
			third := newReplica(f.Clock, f.vault, withNotes(notes), rings)
			third.load(t)
			third.noteKIDs(t)
			if third.alarmKinds() != "" {
				t.Fatalf("noticed again at each start: %s", third.log)
			}
		})
	}
}

// A key is replaced while a replica runs. The replica raises the alarm when it reads the ring. When it
// notes the new kid, it must not raise the alarm a second time.
func TestKeyReplacedWhileAReplicaRuns(t *testing.T) {
	t.Parallel()
	notes := newKIDNotes()
	f := newFixture(t, withNotes(notes), ring("es", signer.ES256))
	noteKIDs := vaultkeys.KIDNoter(f.rings)
	f.load(t)
	noteKIDs(t.Context())
	f.vault.CreateKey("es", "ecdsa-p256")
	f.load(t)
	noteKIDs(t.Context())
	if n := f.alarmCount(t, "es", "key_changed"); n != 1 {
		t.Errorf("%v alarms, want 1:\n%s", n, f.log)
	}
	if got, want := notes.kids["es"][1], esKID(t, f, 1); got != want {
		t.Errorf("kid %s is noted, want %s", got, want)
	}
}
