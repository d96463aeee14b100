package redis_test

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/redis/redisconn"
	"signet/redis/redisstate"
	"signet/refresh"
	"signet/testutil"
	"signet/testutil/redistest"
)

// startWithACL starts a Redis server that uses users.acl. It returns a client for the
// signet user and a function that runs CONFIG SET.
func startWithACL(t *testing.T) (signet redis.UniversalClient, setConfig func(name, value string)) {
	t.Helper()
	address := redistest.Start(t, "--aclfile", writeACL(t))
	open := func(user string) redis.UniversalClient {
		return redistest.Open(t, redisconn.Config{Addresses: []string{address}, Username: user, Password: password, Timeout: 10 * time.Second})
	}
	admin := open("admin")
	return open("signet"), func(name, value string) {
		t.Helper()
		if err := admin.ConfigSet(t.Context(), name, value).Err(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRevokeSessionWhenRedisIsFull(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	client, setConfig := startWithACL(t)
	store := newStore(client)

	revokeAll := func(o refresh.Owner) func(*refresh.Session, string) error {
		return func(*refresh.Session, string) error {
			n, _, err := store.RevokeAll(ctx, o)
			if err == nil && n != 1 {
				return fmt.Errorf("revoked %d sessions, want 1", n)
			}
			return err
		}
	}

	for method, revoke := range map[string]func(session *refresh.Session, usedToken string) error{
		"by session ID": func(session *refresh.Session, _ string) error {
			_, err := store.Revoke(ctx, session.SID, refresh.Owner{})
			return err
		},
		"by refresh token": func(_ *refresh.Session, usedToken string) error {
			_, err := store.RevokeToken(ctx, usedToken, clientID, false)
			return err
		},
		"by token reuse": func(_ *refresh.Session, usedToken string) error {
			if _, err := store.Check(ctx, usedToken, clientID, ""); !errors.Is(err, refresh.ErrReuse) {
				return fmt.Errorf("got error %w, want ErrReuse", err)
			}
			return nil
		},
		"by login": func(session *refresh.Session, _ string) error {
			_, err := store.RevokeLogin(ctx, refresh.Logout{Name: "login " + session.SID, Until: time.Now()})
			return err
		},
		"by subject":            revokeAll(refresh.Owner{Subject: subject}),
		"by client":             revokeAll(refresh.Owner{ClientID: clientID}),
		"by subject and client": revokeAll(refresh.Owner{Subject: subject, ClientID: clientID}),
	} {
		firstToken, session := mustLogin(t, store)
		if _, err := store.AddLogin(ctx, &session, refresh.Login{Names: []string{"login " + session.SID}, SignedAt: time.Now()}); err != nil {
			t.Fatal(err)
		}
		if err := refreshTwice(ctx, store, firstToken); err != nil {
			t.Fatal(err)
		}

		setConfig("maxmemory", "1")
		if _, _, err := createSession(ctx, store); !redis.HasErrorPrefix(err, "OOM") {
			t.Fatalf("creating a session: got %v, want an OOM error", err)
		}
		if err := revoke(&session, firstToken); err != nil {
			t.Errorf("revoking a session %s: %v", method, err)
		}

		denied, err := store.Denied(ctx, refresh.AccessToken{SID: session.SID, Subject: subject, ClientID: clientID})
		if err != nil || !denied {
			t.Errorf("after revoking a session %s: Denied = %v, %v, want true", method, denied, err)
		}
		setConfig("maxmemory", "0")
	}
}

// TestRevokeTokenAndKeyWhenRedisIsFull checks that tokens and keys can be revoked when
// Redis is out of memory. It also covers single-use client assertions, because a client may
// need an assertion to authenticate its revocation request.
func TestRevokeTokenAndKeyWhenRedisIsFull(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	client, setConfig := startWithACL(t)
	state := redisstate.New(redisstate.StateConfig{Redis: client})
	setConfig("maxmemory", "1")

	for _, wantFirst := range []bool{true, false} {
		if first, _, err := state.Denied.UseOnce(ctx, "assertion", time.Minute); err != nil || first != wantFirst {
			t.Errorf("UseOnce = %v, %v, want %v", first, err, wantFirst)
		}
	}
	if err := state.Denied.Deny(ctx, "jti", time.Minute); err != nil {
		t.Errorf("revoking a token: %v", err)
	}
	if denied, err := newStore(client).Denied(ctx, refresh.AccessToken{ID: "jti", Subject: subject, ClientID: clientID}); err != nil || !denied {
		t.Errorf("Denied = %v, %v, want true", denied, err)
	}
	const kid = "PC4QlcUYcW5I5nWsWfnfFQcGwWfIkPFwQbs0nrRcLlE"
	if err := state.Revoked.Revoke(ctx, kid, redisstate.Revocation{Ring: ring}); err != nil {
		t.Errorf("revoking a key: %v", err)
	}
	for _, owner := range []string{"a", "b"} {
		unlock, busy, err := state.RingLocks.TryLock(ctx, ring, owner, time.Minute)
		if busy || err != nil {
			t.Errorf("locking the ring: got busy %v, %v", busy, err)
		}
		unlock()
	}
	if err := state.Revoked.MarkSuccessor(ctx, ring, 2); err != nil {
		t.Errorf("recording the successor version: %v", err)
	}
	if list, err := state.Revoked.List(ctx); err != nil || list[kid].Ring != ring {
		t.Errorf("got revoked keys %v, %v; want the list to include the revoked kid", list, err)
	}
}

// Otherwise the keeper would lose its lease, and could not rotate an HS256 key.
func TestKeyMetadataIsStoredWhenRedisIsFull(t *testing.T) {
	t.Parallel()
	client, setConfig := startWithACL(t)
	setConfig("maxmemory", "1")
	for range 2 { // the keys exist in the second round
		if err := runStateOperations(t.Context(), client); err != nil {
			t.Fatal(err)
		}
	}
}

func TestKeyMetadataIgnoresOnlyTheMemoryLimit(t *testing.T) {
	t.Parallel()
	client, setConfig := startWithACL(t)
	setConfig("maxmemory", "1")
	ctx, first := t.Context(), time.UnixMilli(1000)
	s := redisstate.New(redisstate.StateConfig{Redis: client})
	for _, now := range []time.Time{first, first.Add(time.Hour)} {
		if got, err := s.FirstSeen.FirstSeen(ctx, ring, 1, now); err != nil || !got.Equal(first) {
			t.Errorf("first seen: got %v, %v, want %v", got, err, first)
		}
	}

	setConfig("min-replicas-to-write", "1")
	_, leaseErr := s.KeeperLease(time.Minute).Hold(ctx)
	_, seenErr := s.FirstSeen.FirstSeen(ctx, ring, 2, first)
	for name, err := range map[string]error{
		"lease":        leaseErr,
		"first seen":   seenErr,
		"max_ttl":      s.MaxTTLs.Report(ctx, ring, time.Minute),
		"kid":          s.KIDs.Save(ctx, ring, 1, "kid"),
		"deactivation": s.Deactivations.Observe(ctx, ring, 2, first),
		"retirement":   s.Retirements.Save(ctx, ring, 2, "kid"),
		"usage":        s.Uses.Add(ctx, "kid", redisstate.KIDUse{Issued: 1}),
	} {
		if redisconn.DescribeFault(err) != "has too few replicas" {
			t.Errorf("%s: got %v, want NOREPLICAS", name, err)
		}
	}
}

// TestCanary checks each Redis fault that prevents logins. The canary must report the fault
// until it is fixed.
func TestCanary(t *testing.T) {
	t.Parallel()
	client, setConfig := startWithACL(t)
	canary := redisstate.New(redisstate.StateConfig{Redis: client}).Canary(nil)
	go func() { _ = canary.Run(t.Context(), 10*time.Millisecond, slog.New(slog.DiscardHandler)) }()
	awaitFault := func(want string) {
		t.Helper()
		testutil.PollUntil(t, time.Minute, fmt.Sprintf("the fault is %q", want), func() bool { return canary.Fault() == want })
	}
	for setting, fault := range map[string]string{"maxmemory": "is out of memory", "min-replicas-to-write": "has too few replicas"} {
		setConfig(setting, "1")
		awaitFault(fault)
		if got := canary.Full(); got != (setting == "maxmemory") {
			t.Errorf("%s: got Full() = %v", setting, got)
		}
		setConfig(setting, "0")
		awaitFault("")
	}
	if err := client.Close(); err != nil {
		t.Fatal(err)
	}
	awaitFault("is not responding")
}
