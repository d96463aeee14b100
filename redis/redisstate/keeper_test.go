package redisstate_test

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"signet/redis/redisconn"
	"signet/redis/redisstate"
	"signet/testutil"
	"signet/testutil/expect"
)

func TestKeeperLease(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, client redis.UniversalClient) {
		client.Del(t.Context(), "signet:keeper") // tests may share the server
		const ttl = 3 * time.Minute
		wait := func(d time.Duration) { age(t, client, "signet:keeper", d) }
		first, second := stateOf(client).KeeperLease(ttl), stateOf(client).KeeperLease(ttl)
		checkHold := func(lease *redisstate.KeeperLease, want bool) {
			t.Helper()
			if got, err := lease.Hold(t.Context()); err != nil || got != want {
				t.Fatalf("Hold = %t, %v; want %t", got, err, want)
			}
		}
		checkHasKeeper := func(want bool) {
			t.Helper()
			if got, err := stateOf(client).HasKeeper(t.Context()); err != nil || got != want {
				t.Errorf("HasKeeper = %t, %v; want %t", got, err, want)
			}
		}
		checkHasKeeper(false)
		checkHold(first, true)
		checkHasKeeper(true)
		checkHold(second, false)
		if left := client.PTTL(t.Context(), "signet:keeper").Val(); left <= 0 || left > ttl {
			t.Fatalf("got lease TTL %v, want at most %v", left, ttl)
		}

		// Renewing the lease extends it beyond its original expiry.
		wait(ttl * 2 / 3)
		checkHold(first, true)
		wait(ttl * 2 / 3)
		checkHold(second, false)

		// Once the lease expires, the second keeper acquires it.
		wait(ttl / 2)
		checkHold(second, true)
		checkHold(first, false)
	})
}

func TestFirstSeen(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, client redis.UniversalClient) {
		seen := stateOf(client).FirstSeen
		name := uniqueName(t)
		first := time.UnixMilli(1_800_000_000_123)
		checkFirstSeen := func(name string, version int, now, want time.Time) {
			t.Helper()
			if got, err := seen.FirstSeen(t.Context(), name, version, now); err != nil || !got.Equal(want) {
				t.Fatalf("FirstSeen(%s, %d) = %v, %v; want %v", name, version, got, err, want)
			}
		}
		checkFirstSeen(name, 1, first, first)
		checkFirstSeen(name, 1, first.Add(time.Hour), first)
		checkFirstSeen(name, 1, first.Add(-time.Hour), first)
		checkFirstSeen(name, 2, first.Add(time.Minute), first.Add(time.Minute))
		checkFirstSeen(name+":retired", 1, first.Add(time.Second), first.Add(time.Second)) // tracked separately
		requireNoExpiry(t, client, "signet:seen:"+name+":1")

		client.Set(t.Context(), "signet:seen:"+name+":3", "nonsense", time.Minute)
		if got, err := seen.FirstSeen(t.Context(), name, 3, first); err == nil {
			t.Errorf("garbage was parsed as %v", got)
		}
	})
}

func requireNoExpiry(t *testing.T, client redis.UniversalClient, key string) {
	t.Helper()
	const noExpiry = -1
	if left := client.PTTL(t.Context(), key).Val(); left != noExpiry {
		t.Errorf("%s has TTL %v, want none", key, left)
	}
}

func TestMaxTTLs(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, client redis.UniversalClient) {
		const window = 12 * time.Hour
		ttls := stateOf(client).MaxTTLs
		ring := uniqueName(t)
		key := "signet:maxttl:" + ring
		report := func(ttl time.Duration) {
			t.Helper()
			if err := ttls.Report(t.Context(), ring, ttl); err != nil {
				t.Fatal(err)
			}
		}
		requireLargest := func(want time.Duration) {
			t.Helper()
			if got, err := ttls.Largest(t.Context(), ring); err != nil || got != want {
				t.Fatalf("Largest = %v, %v; want %v", got, err, want)
			}
		}
		// backdate makes a report in Redis look older, so that the test need not wait 12
		// hours.
		backdate := func(ttl, age time.Duration) {
			t.Helper()
			member := strconv.FormatInt(ttl.Milliseconds(), 10)
			if err := client.ZIncrBy(t.Context(), key, float64(-age.Milliseconds()), member).Err(); err != nil {
				t.Fatal(err)
			}
		}

		// Largest returns the largest TTL reported in the last 12 hours.
		requireLargest(0)
		report(time.Hour)
		report(90 * time.Minute)
		report(9 * time.Minute)
		requireLargest(90 * time.Minute)
		backdate(90*time.Minute, window-time.Minute)
		requireLargest(90 * time.Minute)

		// Reporting a TTL again restarts its 12-hour window. Once that window has passed,
		// Largest returns the next largest TTL.
		report(90 * time.Minute)
		backdate(90*time.Minute, window-time.Minute)
		requireLargest(90 * time.Minute)
		backdate(90*time.Minute, 2*time.Minute)
		requireLargest(time.Hour)

		// TTLs are rounded up to whole milliseconds.
		report(time.Nanosecond)
		if err := client.ZScore(t.Context(), key, "1").Err(); err != nil {
			t.Errorf("1ns was not rounded up to 1ms: %v", err)
		}

		// Once the 1h report expires too, 9m is the largest.
		backdate(time.Hour, window+time.Hour)
		requireLargest(9 * time.Minute)

		// A value that would overflow a Duration is capped at the 12-hour maximum.
		const tooLarge = "9223372036854775"
		timeOfLastReport := client.ZScore(t.Context(), key, "1").Val() // the 1 ms report
		client.ZAdd(t.Context(), key, redis.Z{Score: timeOfLastReport, Member: tooLarge})
		requireLargest(window)
		client.ZRem(t.Context(), key, tooLarge)

		// The expired 90m and 1h reports must have been deleted.
		if n := client.ZCard(t.Context(), key).Val(); n != 2 {
			t.Errorf("got %d reports, want only 9m and 1ms", n)
		}
		if left := client.PTTL(t.Context(), key).Val(); (left - window).Abs() > time.Minute {
			t.Errorf("got TTL %v, want %v", left, window)
		}
	})
}

func TestDeactivations(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, client redis.UniversalClient) {
		deactivations := stateOf(client).Deactivations
		ring := uniqueName(t)
		start := time.UnixMilli(1_800_000_000_000)
		setMinimum := func(value int, offset time.Duration) {
			t.Helper()
			if err := deactivations.Observe(t.Context(), ring, value, start.Add(offset)); err != nil {
				t.Fatal(err)
			}
		}
		requireSince := func(version int, want time.Duration) {
			t.Helper()
			since, ok, err := deactivations.Since(t.Context(), ring, version)
			if err != nil {
				t.Fatal(err)
			}
			if !ok {
				t.Fatalf("Since(%d) found no time", version)
			}
			if !since.Equal(start.Add(want)) {
				t.Fatalf("Since(%d) = start + %v, want start + %v", version, since.Sub(start), want)
			}
		}
		requireNotFound := func(version int) {
			t.Helper()
			if since, ok, err := deactivations.Since(t.Context(), ring, version); err != nil || ok {
				t.Fatalf("Since(%d) = %v, %v; want not found", version, since, err)
			}
		}

		// As min_encryption_version rises, Since keeps returning the time at which each
		// value was first reached.
		requireNotFound(1)
		setMinimum(0, 0)
		requireNotFound(1)
		setMinimum(2, time.Minute)
		setMinimum(2, time.Hour) // unchanged
		requireSince(2, time.Minute)
		requireSince(1, time.Minute)
		requireNotFound(3)
		setMinimum(9, 2*time.Hour)
		setMinimum(10, 3*time.Hour) // sorts before 9 as a string
		requireSince(10, 3*time.Hour)
		requireSince(9, 2*time.Hour)
		requireSince(2, time.Minute)

		// An operator lowers the minimum to a value that has not been seen before. Malformed
		// fields in the Redis hash are ignored.
		client.HSet(t.Context(), "signet:fence:"+ring, "nonsense", "x")
		setMinimum(1, 4*time.Hour)
		requireNotFound(2)
		requireSince(1, 4*time.Hour)

		setMinimum(2, 5*time.Hour+time.Nanosecond)
		requireSince(2, 5*time.Hour+time.Millisecond) // rounded up
	})
}

func TestRetirements(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, client redis.UniversalClient) {
		retirements := stateOf(client).Retirements
		ring := uniqueName(t)
		key := "signet:kids:" + ring + ":retired"

		save := func(version int, kid string) {
			t.Helper()
			if err := retirements.Save(t.Context(), ring, version, kid); err != nil {
				t.Fatal(err)
			}
		}

		requireLoad := func(version int, kid string) {
			t.Helper()
			gotVersion, gotKID, err := retirements.Load(t.Context(), ring)
			if err != nil || gotVersion != version || gotKID != kid {
				t.Fatalf("got %d %q, %v; want %d %q", gotVersion, gotKID, err, version, kid)
			}
		}

		requireLoad(0, "")
		save(2, "b")
		save(11, "k")
		requireLoad(11, "k")
		requireNoExpiry(t, client, key)
		save(0, "") // clears the record
		requireLoad(0, "")
		for _, garbage := range []string{"", "x", "-1 k", "k 1"} {
			client.Set(t.Context(), key, garbage, 0)
			requireLoad(0, "")
		}
	})
}

func TestRevocations(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, client redis.UniversalClient) {
		const key = "signet:revoked"
		list := stateOf(client).Revoked
		name := uniqueName(t)
		kid, corruptKID := kidOf(name), kidOf(name+"-unreadable")
		t.Cleanup(func() { client.HDel(context.WithoutCancel(t.Context()), key, kid, corruptKID) }) // tests may share the server
		at := time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC)
		first := redisstate.Revocation{Ring: "signet-es256", Version: 3, At: at}
		for _, record := range []redisstate.Revocation{first, {At: at.Add(time.Hour)}} {
			if err := list.Revoke(t.Context(), kid, record); err != nil {
				t.Fatal(err)
			}
		}
		client.HSet(t.Context(), key, corruptKID, "nonsense")

		all, err := list.List(t.Context())
		if err != nil {
			t.Fatal(err)
		}

		if got := all[kid]; got != first {
			t.Errorf("got record %+v, want the original %+v", got, first)
		}
		if got, ok := all[corruptKID]; !ok || got != (redisstate.Revocation{}) {
			t.Errorf("kid with an unparsable record: listed = %t, record = %+v; want true and an empty record", ok, got)
		}
		requireNoExpiry(t, client, key)
	})
}

func TestSuccessors(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, client redis.UniversalClient) {
		list := stateOf(client).Revoked
		ring := uniqueName(t)
		if err := list.MarkSuccessor(t.Context(), ring, 2); err != nil {
			t.Fatal(err)
		}
		for version, want := range map[int]bool{1: false, 2: true, 3: false} {
			if got, err := list.IsSuccessor(t.Context(), ring, version); got != want || err != nil {
				t.Errorf("IsSuccessor(%d) = %t, %v; want %t", version, got, err, want)
			}
		}
		if ttl := client.PTTL(t.Context(), "signet:seen:"+ring+":successor:2").Val(); ttl <= 0 || ttl > time.Minute {
			t.Errorf("got marker TTL %v, want at most a minute", ttl)
		}
	})
}

func TestRevocationsIgnoreMalformedKIDs(t *testing.T) {
	t.Parallel()
	client := open(t, redisconn.Config{Addresses: []string{miniredis.RunT(t).Addr()}})
	var log testutil.LogBuffer
	list := redisstate.New(redisstate.StateConfig{Redis: client, Logger: slog.New(slog.NewTextHandler(&log, nil))}).Revoked
	kid := kidOf("x")
	ctx := t.Context()
	client.HSet(ctx, "signet:revoked", kid, "{}", "x\n\nops: {address: \"0.0.0.0:9090\"}", "{}", kid+"\n", "{}")

	requireOnlyKID := func(wantWarnings int) {
		t.Helper()
		for range 2 {
			all, err := list.List(ctx)
			if err != nil {
				t.Fatal(err)
			}

			expect.Equal(t, "listed kids", slices.Collect(maps.Keys(all)), []string{kid})
			if kids, err := list.RevokedKIDs(ctx); err != nil || !slices.Equal(kids, []string{kid}) {
				t.Errorf("RevokedKIDs = %q, %v", kids, err)
			}
		}

		if n := strings.Count(log.String(), "level=WARN"); n != wantWarnings {
			t.Errorf("got %d warnings, want %d:\n%s", n, wantWarnings, log.String())
		}
	}

	requireOnlyKID(1)
	client.HSet(ctx, "signet:revoked", "another", "{}")
	requireOnlyKID(2)
}

func TestKIDs(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, client redis.UniversalClient) {
		kids := stateOf(client).KIDs
		ring := uniqueName(t)

		save := func(version int, kid string) {
			t.Helper()
			if err := kids.Save(t.Context(), ring, version, kid); err != nil {
				t.Fatal(err)
			}
		}

		requireLoad := func(want map[int]string) {
			t.Helper()
			if got, err := kids.Load(t.Context(), ring); err != nil || !maps.Equal(got, want) {
				t.Errorf("got %v, %v, want %v", got, err, want)
			}
		}

		requireLoad(nil)
		a, b, c := kidOf("a"), kidOf("b"), kidOf("c")
		save(1, a)
		save(12, b)
		save(1, c)
		client.HSet(t.Context(), "signet:kids:"+ring, "nonsense", a, "-1", a, "3", "not a kid")
		requireLoad(map[int]string{1: c, 12: b})
		save(12, "") // clears the entry
		requireLoad(map[int]string{1: c})
	})
}

// A ring's kids and their proofs (HMACs from which HS256 kids are derived) share a Redis
// hash, so Load and LoadProofs must each return only their own fields.
func TestKIDProofs(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, client redis.UniversalClient) {
		kids := stateOf(client).KIDs
		ring := uniqueName(t)
		for _, proof := range []string{"a", "b"} { // the second replaces the first
			if err := kids.SaveProof(t.Context(), ring, 12, proof); err != nil {
				t.Fatal(err)
			}
		}
		if err := kids.Save(t.Context(), ring, 1, kidOf("x")); err != nil {
			t.Fatal(err)
		}
		client.HSet(t.Context(), "signet:kids:"+ring, "x.proof", "d", "-1.proof", "e", ".proof", "f", "3.proof", "", "4.proofs", "g")
		if got, err := kids.LoadProofs(t.Context(), ring); err != nil || !maps.Equal(got, map[int]string{12: "b"}) {
			t.Errorf("got proofs %v, %v, want 12:b", got, err)
		}
		if got, err := kids.Load(t.Context(), ring); err != nil || !maps.Equal(got, map[int]string{1: kidOf("x")}) {
			t.Errorf("got kids %v, %v, want only version 1", got, err)
		}
	})
}
