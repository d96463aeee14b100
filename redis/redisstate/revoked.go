package redisstate

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/signer"
)

// A Revocation describes a revoked kid.
type Revocation struct {
	Ring    string    `json:"ring,omitempty"`    // empty if unknown
	Version int       `json:"version,omitempty"` // zero if unknown
	At      time.Time `json:"at,omitzero"`
}

// Revocations is the list of revoked kids. Entries never expire, because restoring a Vault
// backup could bring back any key.
//
// Anyone with write access to Redis can add arbitrary strings to the list. The methods return
// only well-formed kids, because replicas copy them to the revocation log.
type Revocations struct {
	namespace

	logger  *slog.Logger
	ignored atomic.Int64 // number of malformed entries in the last read
}

// key returns the name of the Redis hash that maps each kid to a Revocation.
func (r *Revocations) key() string { return r.prefix + "revoked" }

var revokeScript = redis.NewScript(hashEvenIfFull + `
-- KEYS[1]: the list. ARGV: kid, record.
return redis.call('HSETNX', KEYS[1], ARGV[1], ARGV[2])`)

// Revoke adds kid to the list. If the kid is already listed, its existing record is kept.
func (r *Revocations) Revoke(ctx context.Context, kid string, record Revocation) error {
	text, err := json.Marshal(record)
	if err != nil {
		return fmt.Errorf("revoking a kid: %w", err)
	}
	return unavailable("revoking a kid", revokeScript.Run(ctx, r.client, []string{r.key()}, kid, text).Err())
}

// List returns the revocations, keyed by kid. A record that cannot be parsed is returned as
// the zero Revocation.
func (r *Revocations) List(ctx context.Context) (map[string]Revocation, error) {
	records, err := r.client.HGetAll(ctx, r.key()).Result()
	if err != nil {
		return nil, unavailable("reading the revoked kids", err)
	}
	list := make(map[string]Revocation, len(records))
	for _, kid := range r.filterKIDs(ctx, slices.Collect(maps.Keys(records))) {
		text := records[kid]
		var record Revocation
		if json.Unmarshal([]byte(text), &record) != nil {
			record = Revocation{}
		}
		list[kid] = record
	}
	return list, nil
}

// RevokedKIDs returns the revoked kids without their records, which replicas do not need.
func (r *Revocations) RevokedKIDs(ctx context.Context) ([]string, error) {
	entries, err := r.client.HKeys(ctx, r.key()).Result()
	if err != nil {
		return nil, unavailable("reading the revoked kids", err)
	}
	return r.filterKIDs(ctx, entries), nil
}

// filterKIDs returns the entries that are well-formed kids. It logs a warning about
// malformed entries whenever their number changes.
func (r *Revocations) filterKIDs(ctx context.Context, entries []string) []string {
	kids := slices.DeleteFunc(entries, func(text string) bool { return !signer.IsKID(text) })
	ignored := int64(len(entries) - len(kids))
	before := r.ignored.Swap(ignored)
	if ignored > 0 && ignored != before {
		r.logger.WarnContext(ctx, "ignoring malformed entries in the list of revoked kids in Redis",
			"texts", ignored, "key", r.key(), "remedy", "find out which program wrote them, and delete them with HDEL")
	}
	return kids
}

// RestoreKID re-adds a revoked kid that Redis has lost.
func (r *Revocations) RestoreKID(ctx context.Context, kid string) error {
	return r.Revoke(ctx, kid, Revocation{})
}

// successorTTL is the lifetime of the marker that [Revocations.MarkSuccessor] writes. It
// can be short because a concurrent revocation checks the marker within seconds.
const successorTTL = time.Minute

// successorKey returns the Redis key of a successor marker. It uses the "seen:" prefix,
// which deploy/redis/users.acl allows.
func (r *Revocations) successorKey(ring string, version int) string {
	return fmt.Sprintf("%sseen:%s:successor:%d", r.prefix, ring, version)
}

// MarkSuccessor records that the given version was added to the ring to replace a revoked
// version, so that a concurrent revocation does not also replace the new version. The
// marker expires after one minute.
func (r *Revocations) MarkSuccessor(ctx context.Context, ring string, version int) error {
	err := markScript.Run(ctx, r.client, []string{r.successorKey(ring, version)}, successorTTL.Milliseconds()).Err()
	return unavailable("marking a successor version", err)
}

// IsSuccessor reports whether the given version was marked as a successor within the last
// minute.
func (r *Revocations) IsSuccessor(ctx context.Context, ring string, version int) (bool, error) {
	n, err := r.client.Exists(ctx, r.successorKey(ring, version)).Result()
	return n == 1, unavailable("checking for a successor version", err)
}
