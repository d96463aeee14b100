package failover_test

import (
	"flag"
	"fmt"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"signet/integration/harness"
	"signet/testutil/realtest"
)

var rollbackSeed = flag.Uint64("rollback.seed", 1, "seed for the faults of the TestLongRollbacks tests")

// A topology is a set of Redis servers that can go back to the start of a round.
type topology interface {
	// checkpoint is called at the start of each round.
	checkpoint(t *testing.T, r *rollbacks)
	// rollBack takes one primary back to a checkpoint, and returns that checkpoint's round.
	rollBack(t *testing.T, r *rollbacks) (round int)
}

// A fault says which stores go back in a round.
type fault struct{ redis, vault bool }

// rollbacks drives a deployment through rounds. Each round revokes a target in every way, and then
// does so again while replicas are killed and Redis, Vault or both go back. After that, every
// acknowledged revocation must hold at the first response, unless both stores have gone back to
// before it, and every other session must still work.
//
// The seed decides the faults, but not where they meet the requests.
type rollbacks struct {
	*logoutSite

	redis     topology
	namespace string // of the deployment in Vault, with a trailing slash
	separate  bool   // each replica has its own Redis
	standby   bool   // the replicas read the log from a standby, which may lag
	random    *rand.Rand
	faults    []fault // one for each round
	round     int
	survivor  int              // the replica that runs while Redis goes back
	endRound  func(*testing.T) // optional
	snapshots [][]byte         // of Vault, by round
	services  []harness.Client

	waves      [][]*target // yet to be revoked, two for each round
	revoked    []*target
	bystanders []*target

	acknowledged, excused, checks int
}

var longLivedTokens = harness.KeyTimes{
	PublishDelay:    harness.PublishDelay,
	MaxTTL:          time.Hour,
	TTL:             time.Hour, // a token that expired would pass for a revoked one
	RotationPeriod:  24 * time.Hour,
	RetireMargin:    time.Minute,
	RefreshInterval: harness.RefreshInterval,
	JWKSMaxAge:      time.Second,
	StaleIfError:    time.Second,
	ClockSkew:       time.Second,
}

// newRollbacks starts Vault and two replicas. The caller has called [beginRollbacks].
func newRollbacks(t *testing.T, o harness.Options, servers topology) *rollbacks {
	t.Helper()
	t.Logf("-rollback.seed=%d", *rollbackSeed)
	r := &rollbacks{
		redis:  servers,
		random: rand.New(rand.NewPCG(*rollbackSeed, uint64(crc32.ChecksumIEEE([]byte(t.Name()))))),
		faults: []fault{{redis: true}, {vault: true}, {redis: true, vault: true}},
	}
	if realtest.Soak() {
		r.faults = slices.Repeat(append(r.faults, fault{redis: true}), 5)
	}
	r.random.Shuffle(len(r.faults), func(i, j int) { r.faults[i], r.faults[j] = r.faults[j], r.faults[i] })

	const perRound, spare = 4, 2
	r.services, o.Clients = newServices(t, perRound*len(r.faults)+spare)
	o.Raft, o.Refresh = true, map[string]string{"grace": grace}
	o.Times = &longLivedTokens
	r.logoutSite = newLogoutSite(t, o)
	return r
}

func beginRollbacks(t *testing.T) {
	t.Helper()
	harness.OnlyOn(t, harness.Process) // snapshots need integrated storage
	t.Parallel()
}

// run plays every round.
func (r *rollbacks) run(t *testing.T) {
	t.Helper()
	// A lost revocation matters only if Redis keeps its target, so all precede the first checkpoint.
	for range 2 * len(r.faults) {
		var wave []*target
		for _, w := range ways {
			x := r.newTarget(t, w.create)
			x.way = w
			wave = append(wave, x)
		}
		r.waves = append(r.waves, wave)
	}
	r.bystanders = append(r.bystanders, r.newTarget(t, exchangeToken), r.newTarget(t, issueToOwnClient))

	for _, f := range r.faults {
		r.play(t, f)
		if r.endRound != nil {
			r.endRound(t)
		}
	}
}

func (r *rollbacks) play(t *testing.T, f fault) {
	t.Helper()
	for range 6 {
		r.bystanders = append(r.bystanders, r.newTarget(t, startSession))
	}
	r.checkpoint(t)
	r.startWave(t)()
	r.check(t) // which also makes the bystanders' tokens newer than the checkpoint

	finishWave := r.startWave(t)
	killed := []int{r.random.IntN(2)}
	r.survivor = 1 - killed[0]
	r.Signet(killed[0]).Kill()

	vaultRound, redisRound := never, never
	if f.vault {
		vaultRound = r.recentRound()
		r.restoreVault(t, vaultRound)
	}
	if f.redis {
		r.VaultLink.Cut() // or the replica would read the log before any request arrives
		redisRound = r.redis.rollBack(t, r)
		r.excuse(vaultRound, redisRound)
		r.checkWithoutVault(t, r.survivor)
		r.VaultLink.Restore()
	}

	if r.random.IntN(2) == 0 {
		killed = append(killed, r.survivor)
		r.Signet(r.survivor).Kill()
	}
	for _, i := range killed {
		r.Restart(t, r.Signet(i))
	}
	finishWave()

	t.Logf("round %d: killed replicas %v; Vault %s; Redis %s", r.round, killed, describe(vaultRound), describe(redisRound))
	r.excuse(vaultRound, redisRound)
	if f.redis {
		r.awaitStandby(t)
	}
	r.check(t)
	r.awaitCopy(t) // until then, a restore of Vault would undo what Redis has lost
	r.round++
}

// awaitStandby lets the window pass that a stale standby opens after a change of Redis. It lasts for
// the standby's lag, and about a second more until the replica reads the log again.
func (r *rollbacks) awaitStandby(t *testing.T) {
	t.Helper()
	if !r.standby {
		return
	}
	const lag = 4 * time.Second // allows for a busy machine
	pending := slices.Clone(r.revoked)
	harness.Eventually(t, lag+time.Second, "the replicas have read the latest revocations", func() bool {
		pending = slices.DeleteFunc(pending, func(x *target) bool { return !r.active(t, 0, x.login) && !r.active(t, 1, x.login) })
		return len(pending) == 0
	})
}

// recentRound returns this round or one of the two before it. If both stores went back further, few
// revocations would be left to check.
func (r *rollbacks) recentRound() int { return r.round - r.random.IntN(min(r.round+1, 3)) }

// never stands for the round to which a store goes back, if it does not.
const never = math.MaxInt

func describe(round int) string {
	if round == never {
		return "kept its data"
	}
	return fmt.Sprint("went back to round ", round)
}

// excuse stops checking the revocations that both stores may have lost, and the sessions that began
// after Redis's checkpoint. It ignores which shard or site went back.
func (r *rollbacks) excuse(vaultRound, redisRound int) {
	for _, x := range r.revoked {
		x.unlogged = x.unlogged || x.round >= vaultRound
	}
	before := len(r.revoked)
	r.revoked = slices.DeleteFunc(r.revoked, func(x *target) bool { return x.unlogged && x.round >= redisRound })
	r.excused += before - len(r.revoked)
	r.bystanders = slices.DeleteFunc(r.bystanders, func(x *target) bool { return x.round > redisRound })
}

// checkWithoutVault checks that a replica which cannot read the log honors no revoked token.
func (r *rollbacks) checkWithoutVault(t *testing.T, replica int) {
	t.Helper()
	for _, x := range r.revoked {
		if !slices.Contains(r.replicasFor(x), replica) {
			continue
		}
		r.checks++
		if r.Signet(replica).Post(t, "/oauth2/introspect", r.portal, url.Values{"token": {x.access}}).JSON["active"] == true {
			t.Errorf("round %d: without Vault, replica %d ignores the revocation of %s from round %d", r.round, replica, x.way.name, x.round)
		}
	}
}

const roundPath = "sys/policies/acl/round"

// checkpoint saves both stores. It then writes a policy, by whose absence a restore is recognized.
func (r *rollbacks) checkpoint(t *testing.T) {
	t.Helper()
	r.redis.checkpoint(t, r)
	r.Vault.Must(t, http.MethodDelete, roundPath, nil)
	r.snapshots = append(r.snapshots, r.Vault.Snapshot(t))
	r.Vault.Must(t, http.MethodPut, roundPath, map[string]any{"policy": "# newer than every snapshot"})
}

func (r *rollbacks) restoreVault(t *testing.T, round int) {
	t.Helper()
	r.Vault.Restore(t, r.snapshots[round], func() bool {
		status, _ := r.Vault.Do(t, r.Vault.RootToken, http.MethodGet, roundPath, nil)
		return status == http.StatusNotFound
	})
}

// startWave revokes the next targets concurrently, with retries. The function that it returns waits
// for the acknowledgments.
func (r *rollbacks) startWave(t *testing.T) (finish func()) {
	t.Helper()
	wave := r.waves[0]
	r.waves = r.waves[1:]
	acknowledged := make([]bool, len(wave))
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	for i, x := range wave {
		x.round = r.round
		wg.Go(func() {
			deadline := time.Now().Add(time.Minute)
			for tick := time.Tick(250 * time.Millisecond); t.Context().Err() == nil && time.Now().Before(deadline); <-tick {
				if acknowledged[i] = x.way.revoke(t, r, x); acknowledged[i] || x.way.once {
					return
				}
			}
		})
	}

	return func() {
		t.Helper()
		wg.Wait()
		for i, x := range wave {
			if acknowledged[i] {
				r.revoked = append(r.revoked, x)
				r.acknowledged++
			} else if !x.way.once {
				t.Fatalf("round %d: the revocation of %s was never acknowledged", r.round, x.way.name)
			}
		}
	}
}

// replicasFor returns the replicas whose Redis has x.
func (r *rollbacks) replicasFor(x *target) []int {
	if r.separate {
		return []int{x.replica}
	}
	return []int{0, 1}
}

// check presents every token. It retries only until a replica decides, so a revocation that is
// restored late fails the test.
func (r *rollbacks) check(t *testing.T) {
	t.Helper()
	for _, x := range r.revoked {
		for _, replica := range r.replicasFor(x) {
			r.checks++
			endsSession := x.sid != "" && !x.way.keepsSession
			if r.active(t, replica, x.login) || (endsSession && r.refreshes(t, replica, x)) {
				t.Errorf("round %d: replica %d has lost the revocation of %s from round %d", r.round, replica, x.way.name, x.round)
			}
		}
	}
	for _, x := range r.bystanders {
		for _, replica := range r.replicasFor(x) {
			r.checks++
			if !r.active(t, replica, x.login) || (x.sid != "" && !r.refreshes(t, replica, x)) {
				t.Errorf("round %d: replica %d rejects %s from round %d, who was never revoked", r.round, replica, x.user, x.round)
			}
		}
	}
	if t.Failed() {
		t.FailNow()
	}
}

// finish logs out all users and then revokes the signing key, either of which would have ended the
// targets of every round. Each time, Redis and then Vault go back while no replica runs, and each
// store must repair the other.
func (r *rollbacks) finish(t *testing.T) {
	t.Helper()
	service := r.newTarget(t, issueToOwnClient)
	users := slices.DeleteFunc(r.bystanders, func(x *target) bool { return x.client != r.portal })
	revoke := func(name string, targets []*target, afterRestore func(), args ...string) {
		t.Helper()
		r.checkpoint(t)
		result := harness.Command{VaultToken: r.Vault.RootToken}.Run(t, append(args, "--yes", "--config", r.Config(0))...)
		// The reports of killed replicas still have the key. awaitRevoked checks the running ones.
		if !strings.Contains(result.Stderr, "the revocation is stored, but these replicas have not dropped the keys") {
			result.Want(t, 0)
		}
		r.acknowledged++
		r.revoked = targets
		for _, x := range targets {
			x.way, x.round = &way{name: name}, r.round
			r.awaitRevoked(t, x, r.replicasFor(x)...)
		}

		r.withoutReplicas(t, func() { r.redis.rollBack(t, r) })
		r.withoutReplicas(t, func() {
			r.restoreVault(t, r.round)
			afterRestore()
		})
		r.round++
	}

	r.bystanders = []*target{service}
	revoke("all users", users, func() {}, "sessions", "revoke-all")

	r.bystanders = nil
	kid := harness.KID(t, service.access)
	rotate := func() { // the restored ring has only the revoked version
		r.Vault.Must(t, http.MethodPost, r.namespace+"transit/keys/signet-es256/rotate", nil)
	}
	revoke("a signing key", []*target{service}, rotate, "keys", "revoke", "--kid", kid)

	t.Logf("%d acknowledged revocations, of which both stores may have lost %d; %d checks", r.acknowledged, r.excused, r.checks)
}

// awaitRevoked waits for a revocation that replicas learn of by polling.
func (r *rollbacks) awaitRevoked(t *testing.T, x *target, replicas ...int) {
	t.Helper()
	for _, replica := range replicas {
		harness.Eventually(t, 30*time.Second, "the revocation of "+x.way.name+" takes effect", func() bool { return !r.active(t, replica, x.login) })
	}
}

// withoutReplicas kills both replicas, causes a fault, restarts them, and checks every token.
func (r *rollbacks) withoutReplicas(t *testing.T, cause func()) {
	t.Helper()
	r.Signet(0).Kill()
	r.Signet(1).Kill()
	cause()
	r.Restart(t, r.Signet(0))
	r.Restart(t, r.Signet(1))
	r.awaitStandby(t)
	r.check(t)
	r.awaitCopy(t)
}
