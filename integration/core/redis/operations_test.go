package redis_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/redis/redisconn"
	"signet/redis/redisstate"
	"signet/refresh"
	"signet/refresh/refreshtest"
	"signet/testutil"
	"signet/vaultkeys/revocationlog"
	"signet/vaultkeys/vaulttest"
)

const (
	clientID = "login"
	subject  = "user:alice"
	ring     = "signet-es256"
)

// runAllOperations runs the operations of replicas and commands with a client that has made no
// request yet, and joins their errors.
func runAllOperations(ctx context.Context, client redis.UniversalClient) error {
	return errors.Join(
		runGuardOperations(ctx, client), // first, because a guard must see every connection
		runSessionOperations(ctx, client),
		runLoginOperations(ctx, client),
		keepRetryInGrace(ctx, client),
		runStateOperations(ctx, client),
		checkServer(ctx, client),
	)
}

// newStore returns a session store that has no revocation log.
func newStore(client redis.UniversalClient) *refresh.Store { return newGuardedStore(client, nil) }

func newGuardedStore(client redis.UniversalClient, guard *redisstate.Guard) *refresh.Store {
	return refreshtest.New(refresh.Config{
		Redis:   client,
		Guard:   guard,
		Keys:    refreshtest.NewKeys(),
		Grace:   time.Minute,
		Timeout: 2 * time.Second,
		Logger:  slog.New(slog.DiscardHandler),
	})
}

func createSession(ctx context.Context, store *refresh.Store) (token string, session refresh.Session, err error) {
	family := refresh.NewFamily()
	return store.Create(ctx, family, refresh.Session{ClientID: clientID, Subject: subject, Scope: "read"})
}

// mustLogin creates a session. It retries for up to a minute, because the machine may be
// busy or a failover may be in progress.
func mustLogin(t *testing.T, store *refresh.Store) (token string, session refresh.Session) {
	t.Helper()
	testutil.PollUntil(t, time.Minute, "a session is created", func() (ok bool) {
		var err error
		token, session, err = createSession(t.Context(), store)
		return err == nil
	})
	return token, session
}

// isActive reports whether a refresh would accept token. It retries while Redis is
// unavailable.
func isActive(t *testing.T, store *refresh.Store, token string) bool {
	t.Helper()
	var err error
	testutil.PollUntil(t, time.Minute, "the token is accepted or rejected", func() bool {
		_, err = store.Inspect(t.Context(), token, clientID)
		return err == nil || errors.Is(err, refresh.ErrInvalid)
	})
	return err == nil
}

// runSessionOperations calls the methods of a refresh.Store, except those for IdP logins,
// and returns all errors.
func runSessionOperations(ctx context.Context, client redis.UniversalClient) error {
	store := newStore(client)
	var errs []error
	collect := func(operation string, err error) {
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", operation, err))
		}
	}
	create := func() (token string, session refresh.Session) {
		token, session, err := createSession(ctx, store)
		collect("create", err)
		return token, session
	}

	token, _ := create()
	collect("refresh", triggerReuseDetection(ctx, store, token))

	token, _ = create()
	_, err := store.Inspect(ctx, token, clientID)
	collect("inspect", err)
	_, _, err = store.List(ctx, refresh.ListRequest{Owner: refresh.Owner{Subject: subject}})
	collect("list", err)
	_, err = store.CountStarted(ctx, clientID, time.Now().Add(-time.Hour))
	collect("count", err)
	_, err = store.CountActive(ctx, []string{clientID, "a", "b", "c"}) // in different slots
	collect("count the sessions of several clients", err)
	_, err = store.CountStartedEach(ctx, map[string]time.Time{clientID: {}, "a": {}, "b": {}, "c": {}})
	collect("count the logins of several clients", err)
	_, err = store.RevokeToken(ctx, token, clientID, false)
	collect("revoke a token", err)

	_, session := create()
	_, err = store.Revoke(ctx, session.SID, refresh.Owner{ClientID: clientID})
	collect("revoke a session", err)
	_, err = store.Denied(ctx, refresh.AccessToken{SID: session.SID, Subject: subject, ClientID: clientID})
	collect("check whether an access token is denied", err)

	for _, owner := range []refresh.Owner{{Subject: subject}, {ClientID: clientID}, {Subject: subject, ClientID: clientID}} {
		create()
		_, _, err := store.RevokeAll(ctx, owner)
		collect("revoke all", err)
		// When less than twice the store's 2-second timeout remains before the deadline,
		// RevokeAll skips the individual sessions and only sets the owner's revoked-before
		// time.
		shortCtx, cancel := context.WithTimeout(ctx, 3*time.Second)
		_, _, err = store.RevokeAll(shortCtx, owner)
		collect("revoke all with a short deadline", err)
		cancel()
	}
	return errors.Join(errs...)
}

// runLoginOperations links a session to an IdP login, logs the user out, and returns all
// errors.
func runLoginOperations(ctx context.Context, client redis.UniversalClient) error {
	store := newStore(client)
	_, session, err := createSession(ctx, store)
	if err != nil {
		return fmt.Errorf("create: %w", err)
	}
	name := "login:" + session.SID
	login := refresh.Login{Names: []string{name}, SignedAt: time.Now()}
	_, addErr := store.AddLogin(ctx, &session, login)
	_, revokeErr := store.RevokeLogin(ctx, refresh.Logout{Name: name, Until: time.Now()})
	_, checkErr := store.IsLoggedOut(ctx, login, refresh.AccessToken{Subject: subject, ClientID: clientID})
	return errors.Join(addErr, revokeErr, checkErr)
}

// runGuardOperations makes every kind of revocation and undoes two of them. The guard must then
// restore both from the log.
func runGuardOperations(ctx context.Context, client redis.UniversalClient) error {
	logger := slog.New(slog.DiscardHandler)
	log := revocationlog.New(revocationlog.Config{
		Vault:         vaulttest.New(nil),
		Path:          "signet-revocations/data/log",
		Logger:        logger,
		WriteInterval: time.Millisecond,
	})
	state := redisstate.New(redisstate.StateConfig{Redis: client})
	guard := state.Guard(redisstate.GuardConfig{Log: log, Logger: logger})
	store := newGuardedStore(client, guard)
	if err := guard.Sync(ctx); err != nil {
		return fmt.Errorf("first sync: %w", err)
	}

	token, session, err := createSession(ctx, store)
	if err != nil {
		return fmt.Errorf("create: %w", err)
	}
	id := session.SID
	record, readErr := client.Get(ctx, "signet:s:"+id).Result()
	_, loginErr := store.AddLogin(ctx, &session, refresh.Login{Names: []string{"login:" + id}, SignedAt: time.Now()})
	_, tokenErr := store.RevokeToken(ctx, token, clientID, false)
	_, _, ownerErr := store.RevokeAll(ctx, refresh.Owner{Subject: id})
	_, logoutErr := store.RevokeLogin(ctx, refresh.Logout{Name: "login:" + id, Until: time.Now()})
	denyErr := state.Denied.Deny(ctx, id, time.Minute)
	logErr, redisErr := guard.RecordLogoutAll(ctx, time.Now().Add(-time.Hour)) // before every session
	if err := errors.Join(readErr, loginErr, tokenErr, ownerErr, logoutErr, denyErr, logErr, redisErr); err != nil {
		return fmt.Errorf("revoke: %w", err)
	}

	// The guard has not copied these revocations yet, and they all fit the log's head.
	err = errors.Join(client.Set(ctx, "signet:s:"+id, record, time.Minute).Err(), client.PExpire(ctx, "signet:jti:"+id, 0).Err())
	if err := errors.Join(err, log.Sync(ctx, log.NextSync()), guard.Sync(ctx)); err != nil {
		return fmt.Errorf("copy the log: %w", err)
	}

	// A check would find them in the guard's memory, so read Redis itself.
	restored, sessionErr := client.Get(ctx, "signet:s:"+id).Result()
	listed, listErr := client.Exists(ctx, "signet:jti:"+id).Result()
	switch err := errors.Join(sessionErr, listErr); {
	case err != nil:
		return fmt.Errorf("read the restored revocations: %w", err)
	case restored == record:
		return errors.New("the session's revocation was not restored")
	case listed == 0:
		return errors.New("the token's revocation was not restored")
	}
	return nil
}

// keepRetryInGrace notes that a retry has received a 503, and runs the store until it has marked
// the session.
func keepRetryInGrace(ctx context.Context, client redis.UniversalClient) error {
	store := newStore(client)
	token, session, err := createSession(ctx, store)
	if err != nil {
		return fmt.Errorf("create: %w", err)
	}
	if _, err := refreshOnce(ctx, store, token); err != nil {
		return fmt.Errorf("refresh: %w", err)
	}
	key := "signet:s:" + session.SID
	unmarked, err := client.Get(ctx, key).Result()
	if err != nil {
		return err
	}

	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	store.Unserved(ctx, token, clientID, time.Now())
	running.Go(func() { _ = store.Run(ctx) }) // it always returns nil

	for tick := time.Tick(10 * time.Millisecond); ; <-tick {
		record, err := client.Get(ctx, key).Result()
		if err != nil {
			return fmt.Errorf("waiting for the mark of an unserved retry: %w", err)
		}
		if record != unmarked {
			return nil
		}
	}
}

func refreshOnce(ctx context.Context, store *refresh.Store, token string) (next string, err error) {
	attempt, err := store.Check(ctx, token, clientID, "")
	if err != nil {
		return "", err
	}
	next, _, err = store.Commit(ctx, attempt)
	return next, err
}

// refreshTwice refreshes a session twice, so that the grace period no longer covers the
// session's first token.
func refreshTwice(ctx context.Context, store *refresh.Store, firstToken string) error {
	second, err := refreshOnce(ctx, store, firstToken)
	if err != nil {
		return err
	}
	_, err = refreshOnce(ctx, store, second)
	return err
}

// triggerReuseDetection refreshes a session twice and then replays its first token. It
// returns an error unless the store detects the replay as token reuse.
func triggerReuseDetection(ctx context.Context, store *refresh.Store, firstToken string) error {
	if err := refreshTwice(ctx, store, firstToken); err != nil {
		return err
	}
	if _, err := store.Check(ctx, firstToken, clientID, ""); !errors.Is(err, refresh.ErrReuse) {
		return fmt.Errorf("replaying the first token: got %w, want %w", err, refresh.ErrReuse)
	}
	return nil
}

// runStateOperations reads and writes the Redis keys described below, and returns all
// errors.
func runStateOperations(ctx context.Context, client redis.UniversalClient) error {
	now := time.Now()
	s := redisstate.New(redisstate.StateConfig{Redis: client, Logger: slog.New(slog.DiscardHandler)})
	var errs []error
	collect := func(err error) { errs = append(errs, err) }

	// The access token denylist and the keeper lease.
	collect(s.Denied.Deny(ctx, "jti", time.Minute))
	_, err := s.KeeperLease(time.Minute).Hold(ctx)
	collect(err)

	// The marker of a single-use token, and the last use of a client credential.
	_, _, err = s.Denied.UseOnce(ctx, "single-use", time.Minute)
	collect(err)
	_, _, err = s.ClientUses.Read(ctx, []redisstate.ClientCredential{{Client: clientID, Credential: "secret"}})
	collect(err)
	_, err = s.ClientUses.Remembers(ctx, clientID)
	collect(err)

	// The first-seen times of key versions, and the maximum token lifetimes.
	_, err = s.FirstSeen.FirstSeen(ctx, ring, 1, now)
	collect(err)
	collect(s.MaxTTLs.Report(ctx, ring, time.Minute))
	_, err = s.MaxTTLs.Largest(ctx, ring)
	collect(err)

	// A ring's lock. The second round fails if the ACL does not allow unlocking.
	for _, owner := range []string{"a", "b"} {
		unlock, busy, lockErr := s.RingLocks.TryLock(ctx, ring, owner, time.Minute)
		collect(lockErr)
		if busy {
			collect(errors.New("the ring is still locked"))
		}
		unlock()
	}

	// Revoked keys.
	collect(s.Revoked.Revoke(ctx, "kid", redisstate.Revocation{Ring: ring, Version: 1, At: now}))
	_, err = s.Revoked.List(ctx)
	collect(err)
	_, err = s.Revoked.RevokedKIDs(ctx)
	collect(err)
	collect(s.Revoked.RestoreKID(ctx, "lost kid"))
	collect(s.Revoked.MarkSuccessor(ctx, ring, 2))
	_, err = s.Revoked.IsSuccessor(ctx, ring, 2)
	collect(err)

	// The key IDs (kids) recorded for key versions, and the HMAC proofs of HS256 versions.
	collect(s.KIDs.Save(ctx, ring, 1, "kid"))
	_, err = s.KIDs.Load(ctx, ring)
	collect(err)
	collect(s.KIDs.SaveProof(ctx, ring, 1, "proof"))
	_, err = s.KIDs.LoadProofs(ctx, ring)
	collect(err)

	// Deactivation times. The second call reports a lower min_encryption_version, which
	// deletes the entry that the first call created.
	collect(s.Deactivations.Observe(ctx, ring, 2, now))
	collect(s.Deactivations.Observe(ctx, ring, 1, now))
	_, _, err = s.Deactivations.Since(ctx, ring, 1)
	collect(err)

	// Retirements and key usage counters.
	collect(s.Retirements.Save(ctx, ring, 2, "kid"))
	_, _, err = s.Retirements.Load(ctx, ring)
	collect(err)
	collect(s.Uses.Add(ctx, "kid", redisstate.KIDUse{Issued: 1, LastIssued: now}))
	_, err = s.Uses.Read(ctx, "kid")
	collect(err)
	return errors.Join(errs...)
}

// checkServer runs Signet's startup check and returns its warnings as errors.
func checkServer(ctx context.Context, client redis.UniversalClient) error {
	var errs []error
	for _, warning := range redisconn.CheckServer(ctx, client, redisconn.CheckConfig{ClockSkew: time.Minute}) {
		errs = append(errs, errors.New(warning.String()))
	}
	return errors.Join(errs...)
}
