package refresh_test

import (
	"context"
	"crypto/rand"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/refresh"
	"signet/refresh/refreshtest"
	"signet/testutil/expect"
	"signet/testutil/redistest"
)

// When a cluster node hangs, sessions that have no Redis keys on that node can still be
// used, listed and revoked, and a token on another node's denylist is rejected without delay.
func TestUnresponsiveNode(t *testing.T) {
	t.Parallel()
	cluster := redistest.StartCluster(t, redistest.ClusterConfig{Masters: 3})
	cluster.Isolate(t) // keeps the other nodes serving while one is suspended
	client := dialCluster(t, cluster)
	store := refreshtest.New(refresh.Config{Redis: client, Keys: refreshtest.NewKeys(), Timeout: 10 * time.Second})

	// Suspend a node that does not hold the keys of client "login".
	clientNode, _ := cluster.Owner(t, "signet:nc:"+hashTag("login"))
	suspended := (clientNode + 1) % len(cluster.Masters)
	session := createSessionAvoidingNode(t, cluster, store, suspended)
	onSuspendedNode := func(key string) bool {
		owner, _ := cluster.Owner(t, key)
		return owner == suspended
	}
	valid := randomName(func(jti string) bool { return !onSuspendedNode("signet:jti:" + jti) })
	revoked := randomName(func(jti string) bool { return !onSuspendedNode("signet:jti:" + jti) })
	unreachableSubject := randomName(func(subject string) bool { return onSuspendedNode("signet:nu:" + hashTag(subject)) })
	mustDeny(t, client, "", revoked)
	cluster.Masters[suspended].Suspend(t)

	// A read from the suspended node would outlast this context.
	ctx, cancel := context.WithTimeout(t.Context(), 9*time.Second)
	defer cancel()
	denied, err := store.Denied(ctx, refresh.AccessToken{ID: revoked, Subject: unreachableSubject, ClientID: session.ClientID})
	if deadline, _ := ctx.Deadline(); time.Now().After(deadline) {
		t.Fatal("Denied waited for the suspended node")
	}
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "Denied", denied, true)

	// The store must avoid keyless commands, which go-redis sends to a random node. Repeat
	// the calls so that any such command is likely to reach the suspended node.
	for range 2 * len(cluster.Masters) {
		denied, err := store.Denied(t.Context(), refresh.AccessToken{ID: valid, SID: session.SID, Subject: session.Subject, ClientID: session.ClientID})
		if err != nil || denied {
			t.Fatalf("Denied = %v, %v, want false", denied, err)
		}
		page, _, err := store.List(t.Context(), refresh.ListRequest{Owner: refresh.Owner{Subject: session.Subject}})
		if err != nil || len(page) != 1 {
			t.Fatalf("listed %d sessions, %v, want 1", len(page), err)
		}
	}
	if got, err := store.Revoke(t.Context(), session.SID, refresh.Owner{ClientID: session.ClientID}); err != nil || !got.Revoked {
		t.Fatalf("Revoke = %v, %v, want true", got.Revoked, err)
	}
}

// randomName returns a random string that ok accepts.
func randomName(ok func(string) bool) string {
	for {
		if name := rand.Text(); ok(name) {
			return name
		}
	}
}

func dialCluster(t *testing.T, cluster *redistest.Cluster) *redis.ClusterClient {
	t.Helper()
	addrs := make([]string, 0, len(cluster.Masters))
	for _, n := range cluster.Masters {
		addrs = append(addrs, n.Admin.Options().Addr)
	}
	const timeout = 10 * time.Second
	client := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: addrs, MaxRetries: -1, ContextTimeoutEnabled: true,
		DialTimeout: timeout, ReadTimeout: timeout, WriteTimeout: timeout, PoolTimeout: timeout,
	})
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// createSessionAvoidingNode creates sessions for random subjects until it has one with no
// keys on the given node. The caller must ensure that the keys of the "login" client are on
// another node.
func createSessionAvoidingNode(t *testing.T, cluster *redistest.Cluster, store *refresh.Store, node int) refresh.Session {
	t.Helper()
	onOtherNode := func(key string) bool {
		owner, _ := cluster.Owner(t, key)
		return owner != node
	}
	for {
		_, session, err := createFor(t.Context(), store, "user:"+rand.Text())
		if err != nil {
			t.Fatal(err)
		}
		if onOtherNode("signet:s:"+session.SID) && onOtherNode("signet:u:"+hashTag(session.Subject)) {
			return session
		}
	}
}
