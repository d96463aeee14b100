package redis_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/redisconn"
	"signet/redisstate"
	"signet/refresh"
	"signet/testutil"
	"signet/testutil/redistest"
)

// testRevocationWithoutReplicas checks that every kind of revocation returns
// ErrNotReplicated while the Redis replicas are suspended, even on a retry. It then checks
// that the revocations succeed once the replicas resume.
func testRevocationWithoutReplicas(t *testing.T, client redis.UniversalClient, replicas ...*redistest.Process) {
	t.Helper()
	const replicasAck = 1
	store := newStore(client, replicasAck)
	denylist := redisstate.New(redisstate.StateConfig{Redis: client, ReplicasAck: replicasAck}).Denied
	firstToken, firstSession := mustLogin(t, store)
	secondToken, secondSession := mustLogin(t, store)
	_, thirdSession := mustLogin(t, store)

	revocations := map[string]func(context.Context) error{ // keyed by what is revoked
		"a session": func(ctx context.Context) error {
			_, err := store.Revoke(ctx, firstSession.SID, refresh.Owner{})
			return err
		},
		"a refresh token": func(ctx context.Context) error {
			sid, err := store.RevokeToken(ctx, secondToken, clientID)
			if err == nil && sid != secondSession.SID {
				t.Errorf("a successful retry returned sid %q, want %q for its record", sid, secondSession.SID)
			}
			return err
		},
		"a session on behalf of its client": func(ctx context.Context) error {
			_, confirmed, err := store.RevokeOrConfirm(ctx, thirdSession.SID, refresh.Owner{ClientID: clientID})
			if confirmed != (err == nil) {
				t.Errorf("got confirmed = %t with error %v", confirmed, err)
			}
			return err
		},
		"all sessions of a subject": func(ctx context.Context) error {
			_, _, err := store.RevokeAll(ctx, refresh.Owner{Subject: subject})
			return err
		},
		"a jti": func(ctx context.Context) error { return denylist.Deny(ctx, "other", time.Minute) },
	}

	for _, r := range replicas {
		r.Suspend(t)
	}
	for target, revoke := range revocations {
		for range 2 { // the retry finds the first attempt's write on the primary
			requireNotReplicated(t, target, revoke)
		}
	}
	for _, r := range replicas {
		r.Resume(t)
	}

	for target, revoke := range revocations {
		testutil.PollUntil(t, time.Minute, "revoking "+target+" succeeds", func() bool { return revoke(t.Context()) == nil })
	}
	if _, err := store.Check(t.Context(), firstToken, clientID, ""); !errors.Is(err, refresh.ErrInvalid) {
		t.Errorf("checking a revoked session's token: got %v, want %v", err, refresh.ErrInvalid)
	}
}

// requireNotReplicated fails the test unless revoke returns ErrNotReplicated. It retries
// after any other error that wraps ErrUnavailable, because the client may time out on a
// busy machine.
func requireNotReplicated(t *testing.T, target string, revoke func(context.Context) error) {
	t.Helper()
	testutil.PollUntil(t, 30*time.Second, "revoking "+target+" fails with ErrNotReplicated", func() bool {
		err := revoke(t.Context())
		if !errors.Is(err, refresh.ErrUnavailable) && !errors.Is(err, redisstate.ErrUnavailable) {
			t.Fatalf("revoking %s without a replica: got %v, want ErrUnavailable", target, err)
		}
		return errors.Is(err, redisconn.ErrNotReplicated)
	})
}
