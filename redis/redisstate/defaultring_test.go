package redisstate_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/redis/redisstate"
	"signet/testutil/expect"
)

func TestDefaultRing(t *testing.T) {
	eachServer(t, func(t *testing.T, client redis.UniversalClient) {
		prefix := uniqueName(t) + ":"
		key := prefix + "seen:rings"
		record := redisstate.New(redisstate.StateConfig{Redis: client, Prefix: prefix}).DefaultRing
		load := func() (string, map[string]time.Time) {
			t.Helper()
			name, published, err := record.Load(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			return name, published
		}

		name, _ := load()
		expect.Equal(t, "name without a record", name, "")

		saved := map[string]time.Time{"old": time.UnixMilli(0), "new": time.UnixMilli(1772366400000)}
		if err := record.Save(t.Context(), "old", saved); err != nil {
			t.Fatal(err)
		}
		expect.Equal(t, "stored text", client.Get(t.Context(), key).Val(), `{"default":"old","published":{"new":1772366400000,"old":0}}`)
		requireNoExpiry(t, client, key)
		name, published := load()
		expect.Equal(t, "name", name, "old")
		expect.Equal(t, "published", published, saved)

		client.Set(t.Context(), key, `{"default":"old","published":1}`, time.Minute)
		name, _ = load()
		expect.Equal(t, "name in a malformed record", name, "")
	})
}
