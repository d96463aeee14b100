package redisstate

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"
)

// DefaultRing records which key ring signs for clients that name none, and since when replicas
// have published each ring.
type DefaultRing struct{ namespace }

// key uses the "seen:" prefix, which the Redis ACL allows.
func (d *DefaultRing) key() string { return d.prefix + "seen:rings" }

type storedRings struct {
	Default   string           `json:"default"`
	Published map[string]int64 `json:"published"` // in Unix milliseconds, by ring
}

// Save replaces the record.
func (d *DefaultRing) Save(ctx context.Context, name string, published map[string]time.Time) error {
	stored := storedRings{Default: name, Published: map[string]int64{}}
	for ring, since := range published {
		stored.Published[ring] = since.UnixMilli()
	}

	text, _ := json.Marshal(stored) // cannot fail for strings and integers
	return unavailable("recording the default ring", setScript.Run(ctx, d.client, []string{d.key()}, text).Err())
}

// Load returns the record. The name is empty if the record is missing or malformed.
func (d *DefaultRing) Load(ctx context.Context) (name string, published map[string]time.Time, err error) {
	text, err := d.client.Get(ctx, d.key()).Bytes()
	if err != nil && !errors.Is(err, redis.Nil) {
		return "", nil, unavailable("reading the default ring", err)
	}

	var stored storedRings
	if json.Unmarshal(text, &stored) != nil {
		stored = storedRings{}
	}
	published = map[string]time.Time{}
	for ring, ms := range stored.Published {
		published[ring] = time.UnixMilli(ms)
	}
	return stored.Default, published, nil
}
