package redis_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/redis/redisconn"
	"signet/testutil/redistest"
)

// clusterGrants lists the ACL rules that the signet user needs only with Redis Cluster.
var clusterGrants = []string{"+cluster|slots", "+cluster|info", "+asking"}

// TestACLIsSufficientAndMinimal checks that the signet user can do everything that Signet needs
// on a replicated server, with the current users.acl and with the previous release's. Removing
// any one current rule must cause a denial, except for those in clusterGrants, which TestCluster
// covers.
func TestACLIsSufficientAndMinimal(t *testing.T) {
	t.Parallel()
	// A sync delay of 0 lets the replica sync immediately.
	args := []string{
		"--aclfile", writeACL(t), "--masteruser", "replica", "--masterauth", password, "--appendonly", "yes", "--repl-diskless-sync-delay", "0",
	}
	primary := redistest.Start(t, args...)
	redistest.Start(t, append(args, "--replicaof", strings.Replace(primary, ":", " ", 1))...)
	open := func(user string) redis.UniversalClient {
		return redistest.Open(t, redisconn.Config{Addresses: []string{primary}, Username: user, Password: password, Timeout: 10 * time.Second})
	}
	admin := open("admin")

	waitForReplica(t, admin)
	// Check this before the first attempt clears the ACL log.
	if denied := readDenials(t, admin, "replica"); len(denied) > 0 {
		t.Errorf("replica user was denied %v", denied)
	}

	try := func() ([]string, error) {
		client := open("signet")
		defer func() { _ = client.Close() }()
		resetDenials(t, admin)
		err := runAllOperations(t.Context(), client)
		return readDenials(t, admin, "signet"), err
	}

	requireNoDenials(t, try)
	setRules(t, admin, "signet", userRules(t, readWithPasswords(t, releasedFiles+"/users.acl"), "signet"))
	requireNoDenials(t, try)

	rules := userRules(t, readWithPasswords(t, currentFiles+"/users.acl"), "signet")
	for _, rule := range filterGrants(rules) {
		setRules(t, admin, "signet", withoutRule(rules, rule))
		if slices.Contains(clusterGrants, rule) {
			requireNoDenials(t, try)
		} else {
			requireDenial(t, rule, try)
		}
	}
}

// TestSecondDeploymentACL checks that the ACL users "signet" and "shop" differ only in
// their key prefix.
func TestSecondDeploymentACL(t *testing.T) {
	t.Parallel()
	users := readWithPasswords(t, currentFiles+"/users.acl")
	want := strings.ReplaceAll(strings.Join(userRules(t, users, "signet"), " "), "~signet:", "~shop:")
	if got := strings.Join(userRules(t, users, "shop"), " "); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
