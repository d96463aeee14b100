package keys_test

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil/realtest"
)

// TestLongRevocationSurvivesRestore revokes a key and then restores an earlier Vault
// snapshot, which brings the key back. The replicas must not use or publish the key, and
// each must raise an alarm. The test covers replicas that start:
//   - before the snapshot;
//   - after the snapshot, so their Vault token is unknown to the restored Vault;
//   - after the restore;
//   - after Redis has lost the revocation list, leaving only keys.revoked_kids.
func TestLongRevocationSurvivesRestore(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	harness.OnlyOn(t, harness.Process) // snapshots need integrated storage, which the stock dev server lacks
	const ring = "signet-es256"
	stack := harness.New(t, &harness.Options{Raft: true})
	replicas := []*harness.Signet{stack.Signet(0)}
	token := replicas[0].ClientCredentials(t, stack.Demo)
	revokedKID := harness.KID(t, token)
	snapshot := stack.Vault.Snapshot(t)
	// A replica that starts after the restore cannot sign, so wait only for it to serve
	// requests.
	startReplica := func() *harness.Signet {
		s := stack.StartSignet(t)
		s.WaitServing(t)
		return s
	}
	replicas = append(replicas, startReplica())

	runKeysRevoke(t, stack, revokedKID)
	for _, s := range replicas {
		harness.Eventually(t, 20*time.Second, "the replica drops the revoked key", func() bool {
			return !slices.Contains(s.KIDs(t), revokedKID) && !s.Active(t, stack.Demo, token)
		})
	}
	nextKeyToken := replicas[0].ClientCredentials(t, stack.Demo)

	// The snapshot contains only version 1, which is the revoked key.
	stack.Vault.Restore(t, snapshot, func() bool { return readKey(t, stack.Vault, ring).Latest == 1 })
	if kid := readKey(t, stack.Vault, ring).Keys["1"].kid(t); kid != revokedKID {
		t.Fatalf("the restored Vault has key %s, want the revoked key", kid)
	}
	replicas = append(replicas, startReplica())
	checkRevokedKeyIsUnused(t, stack, replicas, token)
	// The key that signed nextKeyToken is missing from the restored Vault, but a replica
	// that has already seen the key must keep publishing it until the key's tokens expire.
	if !replicas[0].Active(t, stack.Demo, nextKeyToken) {
		t.Error("a token that was signed between the revocation and the restore is inactive")
	}

	// Rotating the restored key creates a new version 2, which the replicas can sign with.
	stack.Vault.Rotate(t, ring)
	for _, s := range replicas {
		harness.Eventually(t, 20*time.Second, "the replica signs with a new key", func() bool {
			r := harness.TryToken(t, stack, s)
			return r.Status == http.StatusOK && harness.KID(t, r.String(t, "access_token")) == readKey(t, stack.Vault, ring).Keys["2"].kid(t)
		})
	}

	// If Redis loses the revocation list, the replicas must repopulate it.
	revoked := stack.Redis.State().Revoked
	stack.Redis.Client.FlushDB(t.Context())
	harness.Eventually(t, 20*time.Second, "the key is back on the revocation list", func() bool {
		listed, err := revoked.List(t.Context())
		_, ok := listed[revokedKID]
		return err == nil && ok
	})

	// With no replica left to repopulate the list, a new replica learns of the revocation
	// only from its configuration.
	for _, s := range replicas {
		s.Stop(t)
	}
	stack.Redis.Client.FlushDB(t.Context())
	stack.RevokedKIDs = []string{revokedKID}
	checkRevokedKeyIsUnused(t, stack, []*harness.Signet{startReplica()}, token)
}

// checkRevokedKeyIsUnused checks that the replicas neither use nor publish the revoked key
// that signed token, even though Vault still lists the key. A replica raises an alarm each
// time it reads the key from Vault, so the check continues until every replica has raised
// five alarms.
func checkRevokedKeyIsUnused(t *testing.T, stack *harness.Stack, replicas []*harness.Signet, token string) {
	t.Helper()
	revokedKID := harness.KID(t, token)
	for i, s := range replicas {
		countAlarms := func() float64 { return s.Metric(t, "signet_ring_alarms_total", `kind="revoked_listed"`) }
		before := countAlarms()
		harness.Eventually(t, 20*time.Second, "the replica raises alarms about the revoked key", func() bool {
			if slices.Contains(s.KIDs(t), revokedKID) {
				t.Fatalf("replica %d publishes the revoked key", i)
			}
			if r := s.Post(t, "/oauth2/introspect", stack.Demo, url.Values{"token": {token}}); r.JSON["active"] == true {
				t.Fatalf("replica %d reports the revoked key's token as active", i)
			}
			if r := harness.TryToken(t, stack, s); r.Status == http.StatusOK && harness.KID(t, r.String(t, "access_token")) == revokedKID {
				t.Fatalf("replica %d signs with the revoked key", i)
			}
			return countAlarms() >= before+5
		})
		if !strings.Contains(s.Log(), `"alarm":"revoked_listed"`) {
			t.Errorf("replica %d does not log the alarm", i)
		}
	}
}

// emergencyTimes holds the key lifecycle timing for TestLongRevokeUnderLoad.
// RefreshInterval must exceed the scheduling delays on a busy machine, because the test
// expects replicas to react to a revocation within one interval. PublishDelay is long
// enough that a new version does not start signing before the revocation.
var emergencyTimes = harness.KeyTimes{
	PublishDelay: 30 * time.Second, MaxTTL: 10 * time.Minute, RotationPeriod: 24 * time.Hour, RetireMargin: 6 * time.Second,
	RefreshInterval: time.Second, JWKSMaxAge: time.Second, StaleIfError: time.Second, ClockSkew: time.Second,
}

// TestLongRevokeUnderLoad repeatedly runs "signet keys revoke" on the signing key while
// three replicas serve token requests. In alternate rounds, the next key version is
// already published and must take over. In the remaining rounds, the command must create a
// new version.
//
// Once the command returns, the revoked key must not sign any more tokens. Each replica
// must drop the key from its JWKS within one refresh interval, and may reject at most one
// request.
func TestLongRevokeUnderLoad(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	const ring = "signet-es256"
	stack := harness.New(t, &harness.Options{Replicas: 3, Times: &emergencyTimes})
	replicas := []*harness.Signet{stack.Signet(0), stack.Signet(1), stack.Signet(2)}
	var current atomic.Pointer[revocation] // the current round's revocation
	current.Store(&revocation{})
	tr := &traffic{
		stack: stack, replicas: replicas, skipVerification: true,
		checkKID: func(kid string, start, _ time.Time) error { return current.Load().checkKID(kid, start) },
		checkRejection: func(replica int, r harness.Response) error {
			return current.Load().checkRejection(replica, r)
		},
	}
	const connections = 4 // per replica
	tr.start(t, connections)
	rounds := 4
	if realtest.Soak() {
		rounds = 40
	}
	for round := range rounds {
		token := stack.Signet(0).ClientCredentials(t, stack.Demo)
		if round%2 == 1 {
			stack.Vault.Rotate(t, ring)
			for _, s := range replicas {
				harness.Eventually(t, 10*time.Second, "the next version is published", func() bool { return len(s.KIDs(t)) == 2 })
			}
		}
		r := &revocation{kid: harness.KID(t, token)}
		current.Store(r)
		waitDropped := r.watchJWKS(t, replicas)

		// Revoke the key, and measure how long each replica continues to publish it.
		issuedBefore := tr.issued.Load()
		start := time.Now()
		runKeysRevoke(t, stack, r.kid)
		returnedAt := time.Now()
		r.returnedAt.Store(&returnedAt)
		for i, polls := range waitDropped() {
			// Count polls instead of seconds, because a busy machine delays them as it delays the replica.
			t.Logf("round %d, replica %d: kid dropped %d polls after the command returned", round, i, polls)
			if time.Duration(polls)*jwksPollInterval > emergencyTimes.RefreshInterval*3/2 {
				t.Errorf("round %d, replica %d: the revoked kid was published for %d polls after the command returned", round, i, polls)
			}
			if replicas[i].Active(t, stack.Demo, token) {
				t.Errorf("round %d, replica %d: the revoked key's token is still active", round, i)
			}
		}

		// Another key must take over with almost no rejected requests.
		harness.Eventually(t, 20*time.Second, "another key signs tokens", func() bool { return r.otherKeyTokens.Load() > 100 })
		rejections := r.rejectionsByReplica()
		t.Logf("round %d: the command took %v; %d tokens issued since it started; 503s by replica: %v",
			round, returnedAt.Sub(start), tr.issued.Load()-issuedBefore, rejections)
		for i, bodies := range rejections {
			if len(bodies) > 1 {
				t.Errorf("round %d, replica %d: %d requests were rejected, want at most one: %s", round, i, len(bodies), bodies)
			}
		}
	}
	tr.stop()
	if n, first := tr.failures.report(); n > 0 {
		t.Errorf("%d failures, starting with:\n%s", n, first)
	}
}

// A revocation tracks what clients observe while "signet keys revoke" revokes a key.
type revocation struct {
	kid            string
	returnedAt     atomic.Pointer[time.Time] // when the command returned; nil while it is running
	otherKeyTokens atomic.Int64              // tokens requested after returnedAt and signed by other keys

	mu         sync.Mutex
	rejections [3][]string // error response bodies, by replica
}

// checkKID returns an error if the revoked key signed a token that was requested after the
// command returned.
func (r *revocation) checkKID(kid string, sent time.Time) error {
	returnedAt := r.returnedAt.Load()
	if returnedAt == nil || sent.Before(*returnedAt) {
		return nil
	}
	if kid == r.kid {
		return fmt.Errorf("the revoked key signed a token requested %v after the command returned", sent.Sub(*returnedAt))
	}
	r.otherKeyTokens.Add(1)
	return nil
}

// checkRejection records a 503 and returns an error for any other status.
func (r *revocation) checkRejection(replica int, resp harness.Response) error {
	if resp.Status != http.StatusServiceUnavailable {
		return fmt.Errorf("replica %d: status %d: %s", replica, resp.Status, resp.Body)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rejections[replica] = append(r.rejections[replica], string(resp.Body))
	return nil
}

func (r *revocation) rejectionsByReplica() [][]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.rejections[:])
}

const jwksPollInterval = 10 * time.Millisecond

// watchJWKS polls each replica's JWKS until the revoked key disappears. The returned
// function waits for the polling to finish. For each replica, it returns how many polls
// were sent after the command returned and still found the key.
func (r *revocation) watchJWKS(t *testing.T, replicas []*harness.Signet) (waitDropped func() []int) {
	t.Helper()
	latePolls := make([]int, len(replicas))
	var wg sync.WaitGroup
	for i, s := range replicas {
		wg.Go(func() {
			tick := time.NewTicker(jwksPollInterval)
			defer tick.Stop()
			for t.Context().Err() == nil {
				late := r.returnedAt.Load() != nil
				kids, err := s.TryKIDs()
				if err == nil && !slices.Contains(kids, r.kid) {
					return
				}
				if late {
					latePolls[i]++
				}
				<-tick.C
			}
		})
	}
	return func() []int { wg.Wait(); return latePolls }
}

// runKeysRevoke runs "signet keys revoke".
func runKeysRevoke(t *testing.T, stack *harness.Stack, kid string) {
	t.Helper()
	harness.Command{VaultToken: stack.Vault.RootToken}.Run(t, "keys", "revoke", "--config", stack.Config(0), "--kid", kid, "--yes").Want(t, 0)
}
