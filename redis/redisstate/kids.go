package redisstate

import (
	"context"
	"maps"
	"strconv"
	"strings"

	"signet/signer"
)

// KIDs records the kid of each key version, because Vault cannot provide the kid of a
// deactivated HS256 version, or of any version of a replaced key.
//
// For an HS256 version, KIDs also stores a proof, which is an HMAC that Vault computed with
// that version. The kid is the hash of the proof. Vault can verify the proof even after the
// version is deactivated.
type KIDs struct{ namespace }

const proofSuffix = ".proof"

// key returns the key of a Redis hash that maps "VERSION" to the kid and "VERSION.proof" to
// the proof.
func (k *KIDs) key(ring string) string { return k.prefix + "kids:" + ring }

// Save stores a version's kid. It overwrites any previous kid, because Vault reuses version
// numbers after a key is deleted or restored. An empty kid clears the entry.
func (k *KIDs) Save(ctx context.Context, ring string, version int, kid string) error {
	return k.save(ctx, ring, strconv.Itoa(version), kid)
}

// SaveProof stores the proof of a version's kid, overwriting any previous one.
func (k *KIDs) SaveProof(ctx context.Context, ring string, version int, proof string) error {
	return k.save(ctx, ring, strconv.Itoa(version)+proofSuffix, proof)
}

func (k *KIDs) save(ctx context.Context, ring, field, text string) error {
	return unavailable("storing a kid", hsetScript.Run(ctx, k.client, []string{k.key(ring)}, field, text).Err())
}

// Load returns the kids of the given ring, keyed by version. It skips malformed kids, which
// anyone with write access to Redis could have added.
func (k *KIDs) Load(ctx context.Context, ring string) (map[int]string, error) {
	kids, err := k.load(ctx, ring, "")
	maps.DeleteFunc(kids, func(_ int, text string) bool { return !signer.IsKID(text) })
	return kids, err
}

// LoadProofs returns the proofs of the given ring, keyed by version. They are untrusted, so
// the caller must verify them.
func (k *KIDs) LoadProofs(ctx context.Context, ring string) (map[int]string, error) {
	return k.load(ctx, ring, proofSuffix)
}

func (k *KIDs) load(ctx context.Context, ring, suffix string) (map[int]string, error) {
	fields, err := k.client.HGetAll(ctx, k.key(ring)).Result()
	if err != nil {
		return nil, unavailable("reading a ring's kids", err)
	}
	stored := make(map[int]string, len(fields))
	for field, text := range fields {
		number, hasSuffix := strings.CutSuffix(field, suffix)
		if !hasSuffix || text == "" { // an empty value is a cleared entry
			continue
		}
		if version, err := strconv.Atoi(number); err == nil && version > 0 {
			stored[version] = text
		}
	}
	return stored, nil
}
