package integration_test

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

	"signet/integration"
	"signet/testutil/realtest"
)

// TestLongRevokedStaysDead revokes a key, and then restores a snapshot of Vault from before the
// revocation. Vault lists the revoked key again, and would sign with it. No replica may use or
// publish the key, and each must raise an alarm. The test checks four replicas:
//   - a replica that started before the snapshot;
//   - a replica that started after the snapshot, so the restored Vault does not know its token;
//   - a replica that starts after the restore;
//   - a replica that starts when Redis has lost the list of revoked keys, so that only
//     keys.revoked_kids in its configuration names the key.
func TestLongRevokedStaysDead(t *testing.T) {
	t.Parallel()
	integration.OnlyOn(t, integration.Process) // Vault's own dev server has no integrated storage, which snapshots need
	const ring = "signet-es256"
	stack := integration.New(t, &integration.Options{Raft: true})
	replicas := []*integration.Signet{stack.Signet(0)}
	token := replicas[0].ClientCredentials(t, stack.Demo)
	revokedKID := kidOf(t, token)
	snapshot := stack.Vault.Snapshot(t)
	// A replica that starts after the restore has no key to sign with. So startReplica waits only until
	// the replica serves requests.
	startReplica := func() *integration.Signet {
		s := stack.StartSignet(t)
		s.WaitServing(t)
		return s
	}
	replicas = append(replicas, startReplica())

	revokeByCommand(t, stack, revokedKID)
	for _, s := range replicas {
		integration.Eventually(t, 20*time.Second, "the replica drops the revoked key", func() bool {
			return !slices.Contains(s.KIDs(t), revokedKID) && !s.Active(t, stack.Demo, token)
		})
	}
	tokenOfNextKey := replicas[0].ClientCredentials(t, stack.Demo)

	// The snapshot has only version 1, the revoked one.
	stack.Vault.Restore(t, snapshot, func() bool { return readKey(t, stack.Vault, ring).Latest == 1 })
	if kid := readKey(t, stack.Vault, ring).Keys["1"].kid(t); kid != revokedKID {
		t.Fatalf("the restored Vault lists %s, not the revoked key", kid)
	}
	replicas = append(replicas, startReplica())
	checkRevokedKeyIsUnused(t, stack, replicas, token)
	// The key of this token was made after the snapshot, so the restored Vault does not have it.
	// But a replica that has seen the key must publish it until its tokens have expired.
	if !replicas[0].Active(t, stack.Demo, tokenOfNextKey) {
		t.Error("a token that was signed between the revocation and the restore is inactive")
	}

	// An operator rotates the key of the restored Vault. Version 2 has a new key, which may sign.
	stack.Vault.Rotate(t, ring)
	for _, s := range replicas {
		integration.Eventually(t, 20*time.Second, "the replica signs with a new key", func() bool {
			r := tryToken(t, stack, s)
			return r.Status == http.StatusOK && kidOf(t, r.String(t, "access_token")) == readKey(t, stack.Vault, ring).Keys["2"].kid(t)
		})
	}

	// Redis loses the list of revoked keys. The replicas must write the keys that they know to it
	// again.
	revoked := stack.Redis.State().Revoked
	stack.Redis.Client.FlushDB(t.Context())
	integration.Eventually(t, 20*time.Second, "the revoked key is on the list again", func() bool {
		listed, err := revoked.List(t.Context())
		_, ok := listed[revokedKID]
		return err == nil && ok
	})

	// No replica runs that could write the list again, so the next replica can know of the
	// revocation only from its configuration.
	for _, s := range replicas {
		s.Stop(t)
	}
	stack.Redis.Client.FlushDB(t.Context())
	stack.RevokedKIDs = []string{revokedKID}
	checkRevokedKeyIsUnused(t, stack, []*integration.Signet{startReplica()}, token)
}

// checkRevokedKeyIsUnused checks that replicas neither use nor publish a revoked key that Vault
// lists. The revoked key is the one that signed token. A replica raises an alarm each time that it
// reads the key from Vault. So the check of a replica lasts for five alarms, which are five reads.
func checkRevokedKeyIsUnused(t *testing.T, stack *integration.Stack, replicas []*integration.Signet, token string) {
	t.Helper()
	revokedKID := kidOf(t, token)
	for i, s := range replicas {
		countAlarms := func() float64 { return s.Metric(t, "signet_ring_alarms_total", `kind="revoked_listed"`) }
		before := countAlarms()
		integration.Eventually(t, 20*time.Second, "alarms about the revoked key", func() bool {
			if slices.Contains(s.KIDs(t), revokedKID) {
				t.Fatalf("replica %d publishes the revoked key", i)
			}
			if r := s.Post(t, "/oauth2/introspect", stack.Demo, url.Values{"token": {token}}); r.JSON["active"] == true {
				t.Fatalf("replica %d calls a token of the revoked key active", i)
			}
			if r := tryToken(t, stack, s); r.Status == http.StatusOK && kidOf(t, r.String(t, "access_token")) == revokedKID {
				t.Fatalf("replica %d signs with the revoked key", i)
			}
			return countAlarms() >= before+5
		})
		if !strings.Contains(s.Log(), `"alarm":"revoked_listed"`) {
			t.Errorf("replica %d does not log the alarm", i)
		}
	}
}

// tryToken asks a replica for an access token, and returns the answer, also if it is an error.
func tryToken(t *testing.T, stack *integration.Stack, s *integration.Signet) integration.Reply {
	t.Helper()
	return s.Post(t, "/oauth2/token", stack.Demo, url.Values{"grant_type": {"client_credentials"}})
}

// emergencyTimes are the key times of TestLongRevokeUnderLoad. The test measures whether replicas
// react within the refresh interval, so this interval must be longer than the delays of a busy
// machine. PublishDelay is longer than the time between the rotation and the revocation of a round, so
// that the new version does not sign before the revocation.
var emergencyTimes = integration.KeyTimes{
	PublishDelay: 30 * time.Second, MaxTTL: 10 * time.Minute, RotationPeriod: 24 * time.Hour, RetireMargin: 6 * time.Second,
	RefreshInterval: time.Second, JWKSMaxAge: time.Second, StaleIfError: time.Second, ClockSkew: time.Second,
}

// TestLongRevokeUnderLoad revokes the signing key again and again with `signet keys revoke`, while
// callers ask three replicas for tokens. In every second round the next version is already published
// when the command runs, and must sign from then on. In the other rounds the command must add a
// version.
//
// After the command has returned no token may be signed with the revoked key. Each replica must
// drop the key from its JWK set within a refresh interval, and refuse at most one caller.
func TestLongRevokeUnderLoad(t *testing.T) {
	t.Parallel()
	const ring = "signet-es256"
	stack := integration.New(t, &integration.Options{Replicas: 3, Times: &emergencyTimes})
	replicas := []*integration.Signet{stack.Signet(0), stack.Signet(1), stack.Signet(2)}
	var current atomic.Pointer[revocation] // the revocation of this round
	current.Store(&revocation{})
	tr := &traffic{
		stack: stack, replicas: replicas, unverified: true,
		checkKID: func(kid string, began, _ time.Time) error { return current.Load().checkKID(kid, began) },
		checkRefusal: func(replica int, r integration.Reply) error {
			return current.Load().checkRefusal(replica, r)
		},
	}
	const connections = 4 // to each replica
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
				integration.Eventually(t, 10*time.Second, "the next version is published", func() bool { return len(s.KIDs(t)) == 2 })
			}
		}
		r := &revocation{kid: kidOf(t, token)}
		current.Store(r)
		waitDropped := r.watchJWKSets(t, replicas)

		// Revoke the key, and measure how long each replica still publishes it.
		issuedBefore := tr.issued.Load()
		began := time.Now()
		revokeByCommand(t, stack, r.kid)
		returned := time.Now()
		r.returned.Store(&returned)
		for i, dropped := range waitDropped() {
			late := dropped.Sub(returned)
			t.Logf("round %d, replica %d: without the kid %v after the command returned", round, i, late)
			if late > emergencyTimes.RefreshInterval+500*time.Millisecond { // half a second is for a busy machine
				t.Errorf("round %d, replica %d: the revoked kid was published for %v after the command returned", round, i, late)
			}
			if replicas[i].Active(t, stack.Demo, token) {
				t.Errorf("round %d, replica %d: a token of the revoked kid is active", round, i)
			}
		}

		// Another key signs, and hardly any caller was refused in between.
		integration.Eventually(t, 20*time.Second, "tokens of another key", func() bool { return r.othersSigned.Load() > 100 })
		refusals := r.refusalsByReplica()
		t.Logf("round %d: the command took %v; %d tokens meanwhile and after it; 503s by replica: %v",
			round, returned.Sub(began), tr.issued.Load()-issuedBefore, refusals)
		for i, answers := range refusals {
			if len(answers) > 1 {
				t.Errorf("round %d, replica %d: %d callers were refused, want at most one: %s", round, i, len(answers), answers)
			}
		}
	}
	tr.stop()
	if n, first := tr.failures.report(); n > 0 {
		t.Errorf("%d failures, first of all:\n%s", n, first)
	}
}

// revocation is the revocation of one key, and what callers see of it.
type revocation struct {
	kid          string
	returned     atomic.Pointer[time.Time] // when the command returned; nil = it is still running
	othersSigned atomic.Int64              // how many tokens other keys have signed for requests after that time

	mu       sync.Mutex
	refusals [3][]string // the answers without a token, by replica
}

// checkKID returns an error if a token was signed with the revoked key, though its caller asked
// for it after the command had returned.
func (r *revocation) checkKID(kid string, asked time.Time) error {
	returned := r.returned.Load()
	if returned == nil || asked.Before(*returned) {
		return nil
	}
	if kid == r.kid {
		return fmt.Errorf("signed with the revoked kid, and asked for %v after the command had returned", asked.Sub(*returned))
	}
	r.othersSigned.Add(1)
	return nil
}

// checkRefusal checks an answer without a token. It counts a 503, and returns an error for any
// other status.
func (r *revocation) checkRefusal(replica int, reply integration.Reply) error {
	if reply.Status != http.StatusServiceUnavailable {
		return fmt.Errorf("replica %d: status %d: %s", replica, reply.Status, reply.Body)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refusals[replica] = append(r.refusals[replica], string(reply.Body))
	return nil
}

func (r *revocation) refusalsByReplica() [][]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.refusals[:])
}

// watchJWKSets starts to fetch the JWK set of each replica every 10 ms, until the set does not
// contain the revoked key. waitDropped waits until no replica publishes the key. It returns for each
// replica the time when the first request was sent whose answer did not contain the key.
func (r *revocation) watchJWKSets(t *testing.T, replicas []*integration.Signet) (waitDropped func() []time.Time) {
	t.Helper()
	dropped := make([]time.Time, len(replicas))
	var watching sync.WaitGroup
	for i, s := range replicas {
		watching.Go(func() {
			tick := time.NewTicker(10 * time.Millisecond)
			defer tick.Stop()
			for t.Context().Err() == nil {
				asked := time.Now()
				kids, err := s.TryKIDs()
				if err == nil && !slices.Contains(kids, r.kid) {
					dropped[i] = asked
					return
				}
				<-tick.C
			}
		})
	}
	return func() []time.Time { watching.Wait(); return dropped }
}

// revokeByCommand revokes a key with `signet keys revoke`, as an operator does in an emergency.
func revokeByCommand(t *testing.T, stack *integration.Stack, kid string) {
	t.Helper()
	integration.Command{VaultToken: stack.Vault.RootToken}.Run(t, "keys", "revoke", "--config", stack.Config(0), "--kid", kid, "--yes").Want(t, 0)
}
