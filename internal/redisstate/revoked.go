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

// Revocation is the record of a revoked kid.
type Revocation struct {
	Ring    string    `json:"ring,omitempty"`    // "" = unknown
	Version int       `json:"version,omitempty"` // 0 = unknown
	At      time.Time `json:"at,omitzero"`
}

// Revocations is the list of revoked kids. They stay on it for ever, because a restored backup of Vault may
// bring back any of the keys.
//
// Every program that may write to Redis can add any text to the list. Only kids are returned, because operators paste
// them into the configuration.
type Revocations struct {
	namespace

	logger  *slog.Logger
	ignored atomic.Int64 // how many texts were no kids, at the last reading
}

// The value is a hash of kid -> Revocation.
func (r *Revocations) key() string { return r.prefix + "revoked" }

var revokeScript = redis.NewScript(`
-- KEYS[1] the list   ARGV[1] the kid   ARGV[2] its record
redis.call('HDEL', KEYS[1], '') -- no kid is empty; for a full Redis, as in setevenfull
return redis.call('HSETNX', KEYS[1], ARGV[1], ARGV[2])`)

// Revoke adds a kid to the list. If the kid is on the list already, its record stays.
func (r *Revocations) Revoke(ctx context.Context, kid string, record Revocation) error {
	text, err := json.Marshal(record)
	if err != nil {
		return fmt.Errorf("revoking a kid: %w", err)
	}
	return unavailable("revoking a kid", revokeScript.Run(ctx, r.client, []string{r.key()}, kid, text).Err())
}

// List returns the records of all revoked kids, by kid. A record that cannot be read is empty.
func (r *Revocations) List(ctx context.Context) (map[string]Revocation, error) {
	records, err := r.client.HGetAll(ctx, r.key()).Result()
	if err != nil {
		return nil, unavailable("reading the revoked kids", err)
	}
	list := make(map[string]Revocation, len(records))
	for _, kid := range r.onlyKIDs(ctx, slices.Collect(maps.Keys(records))) {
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
	texts, err := r.client.HKeys(ctx, r.key()).Result()
	if err != nil {
		return nil, unavailable("reading the revoked kids", err)
	}
	return r.onlyKIDs(ctx, texts), nil
}

// The log gets a warning if the list has texts that are no kids, and the next one only when their number has
// changed.
func (r *Revocations) onlyKIDs(ctx context.Context, texts []string) []string {
	kids := slices.DeleteFunc(texts, func(text string) bool { return !signer.IsKID(text) })
	ignored := int64(len(texts) - len(kids))
	before := r.ignored.Swap(ignored)
	if ignored > 0 && ignored != before {
		r.logger.WarnContext(ctx, "the list of revoked kids in Redis has texts that are no kids, and they are ignored",
			"texts", ignored, "key", r.key(), "remedy", "find out which program writes there, and delete them by HDEL")
	}
	return kids
}

// RestoreRevoked adds a revoked kid again after Redis has lost it.
func (r *Revocations) RestoreRevoked(ctx context.Context, kid string) error {
	return r.Revoke(ctx, kid, Revocation{})
}

// A run that overlaps with the one that made a successor asks for the note within seconds.
const successorNoteTTL = time.Minute

// The key begins with "seen:", which the users of deploy/redis/users.acl may write.
func (r *Revocations) successorKey(ring string, version int) string {
	return fmt.Sprintf("%sseen:%s:successor:%d", r.prefix, ring, version)
}

// MarkSuccessor notes for a minute that a revocation has added a version to a ring.
func (r *Revocations) MarkSuccessor(ctx context.Context, ring string, version int) error {
	err := markScript.Run(ctx, r.client, []string{r.successorKey(ring, version)}, successorNoteTTL.Milliseconds()).Err()
	return unavailable("noting a new version", err)
}

// IsSuccessor reports whether a revocation has added the version within the last minute.
func (r *Revocations) IsSuccessor(ctx context.Context, ring string, version int) (bool, error) {
	n, err := r.client.Exists(ctx, r.successorKey(ring, version)).Result()
	return n == 1, unavailable("asking what has added a version", err)
}
