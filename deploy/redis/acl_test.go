package deployredis_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/internal/redisstate"
	"signet/testutil/redistest"
)

// clusterGrants are the rules of the user signet that only the nodes of a cluster need.
var clusterGrants = []string{"+cluster|slots", "+cluster|info", "+command", "+asking"}

// oldReleasesGrant is a rule that only replicas of earlier releases need. During an upgrade they
// run beside replicas of this release.
const oldReleasesGrant = "+zcount"

// TestUserOfAServer starts a primary and a replica with users.acl. The user signet must be allowed
// everything that Signet does. Then the test removes each rule of the user in turn. Without a rule
// the server must refuse something: otherwise the rule would be an unnecessary right. Only the rules
// for clusters and for earlier releases have no effect here. TestCluster checks those for clusters.
func TestUserOfAServer(t *testing.T) {
	t.Parallel()
	// Both servers get these arguments. The replica logs in to the primary as the user replica. With a
	// delay of 0 it gets the primary's data at once.
	args := []string{
		"--aclfile", writeACL(t), "--masteruser", "replica", "--masterauth", password, "--appendonly", "yes", "--repl-diskless-sync-delay", "0",
	}
	primary := redistest.Start(t, args...)
	redistest.Start(t, append(args, "--replicaof", strings.Replace(primary, ":", " ", 1))...)
	open := func(user string) redis.UniversalClient {
		return redistest.Open(t, redisstate.Config{Addresses: []string{primary}, Username: user, Password: password, Timeout: 10 * time.Second})
	}
	admin := open("admin")
	waitForReplica(t, admin)
	const replicas = 1
	// try does everything that Signet does, and returns what the server has refused.
	try := func() ([]string, error) {
		client := open("signet")
		resetRefusals(t, admin)
		err := doEverything(t.Context(), client, replicas)
		return refusals(t, admin, "signet"), err
	}
	wantAllAllowed(t, try)
	if refused := refusals(t, admin, "replica"); len(refused) > 0 {
		t.Errorf("the replica was refused %v", refused)
	}
	rules := rulesOf(t, filledIn(t, "users.acl"), "signet")
	for _, rule := range grantsIn(rules) {
		isNeeded := rule != oldReleasesGrant && !slices.Contains(clusterGrants, rule)
		setRules(t, admin, "signet", without(rules, rule))
		refused, _ := try() // the error is expected if a necessary rule is missing
		if isNeeded && len(refused) == 0 {
			t.Errorf("without %s nothing is refused", rule)
		}
		if !isNeeded && len(refused) > 0 {
			t.Errorf("without %s this was refused: %v", rule, refused)
		}
	}
}

// TestSecondName compares the users of two deployments in users.acl, signet and shop. Their rules
// must be the same, except that each user may use only the keys with its own prefix.
func TestSecondName(t *testing.T) {
	t.Parallel()
	users := filledIn(t, "users.acl")
	want := strings.ReplaceAll(strings.Join(rulesOf(t, users, "signet"), " "), "~signet:", "~shop:")
	if got := strings.Join(rulesOf(t, users, "shop"), " "); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
