package redisstate_test

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"signet/redis/redisconn"
	"signet/redis/redisstate"
	"signet/testutil"
	"signet/testutil/redistest"
)

// open returns a client for c. Unless c sets a timeout, it is long enough for a busy machine.
func open(t *testing.T, c redisconn.Config) redis.UniversalClient {
	t.Helper()
	c.Timeout = cmp.Or(c.Timeout, 10*time.Second)
	client, err := redisconn.Open(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := client.Close(); err != nil {
			t.Errorf("closing the client: %v", err)
		}
	})
	return client
}

// eachServer runs test against both miniredis and a real Redis server.
func eachServer(t *testing.T, test func(t *testing.T, client redis.UniversalClient)) {
	t.Run("miniredis", func(t *testing.T) {
		server := miniredis.RunT(t)
		server.SetTime(time.UnixMilli(1_800_000_000_000))
		test(t, open(t, redisconn.Config{Addresses: []string{server.Addr()}}))
	})
	addr := redistest.Server(t)
	t.Run("redis", func(t *testing.T) { test(t, open(t, redisconn.Config{Addresses: []string{addr}})) })
}

// age simulates the passing of time for one key by subtracting d from its TTL. Redis deletes
// the key if nothing is left.
func age(t *testing.T, client redis.UniversalClient, key string, d time.Duration) {
	t.Helper()
	left, err := client.PTTL(t.Context(), key).Result()
	if err != nil || left < 0 {
		t.Fatalf("PTTL %s = %v, %v, want a TTL", key, left, err)
	}
	if err := client.PExpire(t.Context(), key, left-d).Err(); err != nil {
		t.Fatal(err)
	}
}

// uniqueName returns a unique token ID, ring name or kid, since tests may share a server.
func uniqueName(t *testing.T) string { return fmt.Sprintf("%s-%d", t.Name(), time.Now().UnixNano()) }

func kidOf(name string) string {
	sum := sha256.Sum256([]byte(name))
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

func stateOf(client redis.UniversalClient) *redisstate.State {
	return redisstate.New(redisstate.StateConfig{Redis: client})
}

func TestOutage(t *testing.T) {
	t.Parallel()
	s := stateOf(open(t, redisconn.Config{Addresses: []string{"127.0.0.1:" + testutil.FreePort(t)}}))

	for name, call := range map[string]func(context.Context) error{
		"Denied.Deny":           func(ctx context.Context) error { return s.Denied.Deny(ctx, "x", time.Hour) },
		"Revoked.Revoke":        func(ctx context.Context) error { return s.Revoked.Revoke(ctx, "x", redisstate.Revocation{}) },
		"Revoked.List":          func(ctx context.Context) error { _, err := s.Revoked.List(ctx); return err },
		"Revoked.RevokedKIDs":   func(ctx context.Context) error { _, err := s.Revoked.RevokedKIDs(ctx); return err },
		"KIDs.Save":             func(ctx context.Context) error { return s.KIDs.Save(ctx, "x", 1, "y") },
		"KIDs.SaveProof":        func(ctx context.Context) error { return s.KIDs.SaveProof(ctx, "x", 1, "y") },
		"KIDs.Load":             func(ctx context.Context) error { _, err := s.KIDs.Load(ctx, "x"); return err },
		"KIDs.LoadProofs":       func(ctx context.Context) error { _, err := s.KIDs.LoadProofs(ctx, "x"); return err },
		"Uses.Add":              func(ctx context.Context) error { return s.Uses.Add(ctx, "x", redisstate.KIDUse{Issued: 1}) },
		"Uses.Read":             func(ctx context.Context) error { _, err := s.Uses.Read(ctx, "x"); return err },
		"MaxTTLs.Report":        func(ctx context.Context) error { return s.MaxTTLs.Report(ctx, "x", time.Hour) },
		"MaxTTLs.Largest":       func(ctx context.Context) error { _, err := s.MaxTTLs.Largest(ctx, "x"); return err },
		"FirstSeen":             func(ctx context.Context) error { _, err := s.FirstSeen.FirstSeen(ctx, "x", 1, time.Now()); return err },
		"Deactivations.Observe": func(ctx context.Context) error { return s.Deactivations.Observe(ctx, "x", 1, time.Now()) },
		"Deactivations.Since":   func(ctx context.Context) error { _, _, err := s.Deactivations.Since(ctx, "x", 1); return err },
		"Retirements.Save":      func(ctx context.Context) error { return s.Retirements.Save(ctx, "x", 1, "y") },
		"Retirements.Load":      func(ctx context.Context) error { _, _, err := s.Retirements.Load(ctx, "x"); return err },
		"KeeperLease":           func(ctx context.Context) error { _, err := s.KeeperLease(time.Minute).Hold(ctx); return err },
		"HasKeeper":             func(ctx context.Context) error { _, err := s.HasKeeper(ctx); return err },
		"DefaultRing.Load":      func(ctx context.Context) error { _, _, err := s.DefaultRing.Load(ctx); return err },
	} {
		if err := call(t.Context()); !errors.Is(err, redisstate.ErrUnavailable) {
			t.Errorf("%s: got %v, want ErrUnavailable", name, err)
		}
	}
}

// readEverything returns a text dump of every kind of state except the denylist, which
// the refresh package reads, and FirstSeen, which cannot be read without also being written.
func readEverything(ctx context.Context, s *redisstate.State) string {
	return strings.Join([]string{
		fmt.Sprint(s.Revoked.List(ctx)),
		fmt.Sprint(s.Revoked.RevokedKIDs(ctx)),
		fmt.Sprint(s.KIDs.Load(ctx, "x")),
		fmt.Sprint(s.KIDs.LoadProofs(ctx, "x")),
		fmt.Sprint(s.Uses.Read(ctx, "x")),
		fmt.Sprint(s.MaxTTLs.Largest(ctx, "x")),
		fmt.Sprint(s.Deactivations.Since(ctx, "x", 1)),
		fmt.Sprint(s.Retirements.Load(ctx, "x")),
		fmt.Sprint(s.HasKeeper(ctx)),
	}, "\n")
}

// writeEverything writes every kind of state. The KeeperLease and FirstSeen calls also read
// from Redis, so writeEverything fails the test if either call sees another deployment's
// state.
func writeEverything(t *testing.T, s *redisstate.State, at time.Time) {
	t.Helper()
	ctx := t.Context()
	for name, err := range map[string]error{
		"Denied":        s.Denied.Deny(ctx, "x", time.Hour),
		"Revoked":       s.Revoked.Revoke(ctx, kidOf("x"), redisstate.Revocation{At: at}),
		"KIDs":          s.KIDs.Save(ctx, "x", 1, kidOf("x")),
		"KID proofs":    s.KIDs.SaveProof(ctx, "x", 1, "proof"),
		"Uses":          s.Uses.Add(ctx, "x", redisstate.KIDUse{Issued: 1}),
		"MaxTTLs":       s.MaxTTLs.Report(ctx, "x", time.Hour),
		"Deactivations": s.Deactivations.Observe(ctx, "x", 1, at),
		"Retirements":   s.Retirements.Save(ctx, "x", 1, "kid"),
	} {
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	if held, err := s.KeeperLease(time.Hour).Hold(ctx); err != nil || !held {
		t.Errorf("Hold = %t, %v, want true", held, err)
	}
	if seen, err := s.FirstSeen.FirstSeen(ctx, "x", 1, at); err != nil || !seen.Equal(at) {
		t.Errorf("FirstSeen = %v, %v, want %v", seen, err, at)
	}
}

// Deployments that share a server must not see or modify each other's state.
func TestPrefixes(t *testing.T) {
	t.Parallel()
	client := open(t, redisconn.Config{Addresses: []string{redistest.Start(t)}, Timeout: 10 * time.Second})
	first := stateOf(client)
	second := redisstate.New(redisstate.StateConfig{Redis: client, Prefix: "other:"})
	ctx := t.Context()
	at := time.UnixMilli(1_800_000_000_000)

	empty := readEverything(ctx, second)
	writeEverything(t, first, at)
	if got := readEverything(ctx, second); got != empty {
		t.Errorf("after the first deployment's writes, the second deployment sees\n%s\nwant\n%s", got, empty)
	}
	written := readEverything(ctx, first)
	if written == empty {
		t.Error("the first deployment cannot read its own writes")
	}
	writeEverything(t, second, at.Add(time.Hour))
	if got := readEverything(ctx, first); got != written {
		t.Errorf("after the second deployment's writes, the first deployment sees\n%s\nwant\n%s", got, written)
	}
	const keysPerDeployment = 9 // ten kinds of state, but a kid and its proof share one Redis key
	keys := client.Keys(ctx, "other:*").Val()
	if total := client.DBSize(ctx).Val(); len(keys) != keysPerDeployment || total != 2*keysPerDeployment {
		t.Errorf("the second deployment has %d keys %q out of %d; want %d out of %d", len(keys), keys, total, keysPerDeployment, 2*keysPerDeployment)
	}
}
