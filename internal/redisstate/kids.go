package redisstate

import (
	"context"
	"maps"
	"strconv"
	"strings"

	"signet/signer"
)

// KIDs has the kid of each version of a ring. Signet needs these notes when Vault does not tell the kid any
// more: for HS256 versions that cannot sign any more, and for versions of a key that was replaced.
//
// An HS256 version also has a proof of its kid, which Vault can verify even when the version cannot sign.
// The proof is an HMAC that Vault computed with the version, and the kid is the hash of this HMAC.
type KIDs struct{ namespace }

const proofSuffix = ".proof"

// The value is a hash of version -> kid and version.proof -> proof.
func (k *KIDs) key(ring string) string { return k.prefix + "kids:" + ring }

// Save stores the kid of a version in place of an earlier one. After a key was deleted or restored,
// Vault gives the same version numbers to new keys. An empty kid removes the stored one.
func (k *KIDs) Save(ctx context.Context, ring string, version int, kid string) error {
	return k.remember(ctx, ring, strconv.Itoa(version), kid)
}

// SaveProof stores the proof of a version's kid, in place of an earlier proof.
func (k *KIDs) SaveProof(ctx context.Context, ring string, version int, proof string) error {
	return k.remember(ctx, ring, strconv.Itoa(version)+proofSuffix, proof)
}

func (k *KIDs) remember(ctx context.Context, ring, field, text string) error {
	return unavailable("remembering a kid", k.client.HSet(ctx, k.key(ring), field, text).Err())
}

// Load returns the stored kids of a ring, by version. It leaves out texts that are no kids, because every program
// that may write to Redis can have written them.
func (k *KIDs) Load(ctx context.Context, ring string) (map[int]string, error) {
	kids, err := k.recall(ctx, ring, "")
	maps.DeleteFunc(kids, func(_ int, text string) bool { return !signer.IsKID(text) })
	return kids, err
}

// LoadProofs returns the stored proofs of a ring, by version. The caller must check them, because every
// program that may write to Redis can have written them.
func (k *KIDs) LoadProofs(ctx context.Context, ring string) (map[int]string, error) {
	return k.recall(ctx, ring, proofSuffix)
}

func (k *KIDs) recall(ctx context.Context, ring, suffix string) (map[int]string, error) {
	fields, err := k.client.HGetAll(ctx, k.key(ring)).Result()
	if err != nil {
		return nil, unavailable("recalling the kids of a ring", err)
	}
	stored := make(map[int]string, len(fields))
	for field, text := range fields {
		number, hasSuffix := strings.CutSuffix(field, suffix)
		if !hasSuffix || text == "" { // Remember stores an empty text to remove a kid
			continue
		}
		if version, err := strconv.Atoi(number); err == nil && version > 0 {
			stored[version] = text
		}
	}
	return stored, nil
}
