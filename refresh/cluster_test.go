package refresh_test

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/refresh"
	"signet/refresh/refreshtest"
	"signet/testutil/redistest"
)

// TestSilentNode: one node of a cluster stops answering. Sessions whose keys are all on other nodes
// can still be used, listed and revoked.
func TestSilentNode(t *testing.T) {
	t.Parallel()
	cluster := redistest.StartCluster(t, redistest.ClusterConfig{Masters: 3})
	cluster.Isolate(t) // so that the other nodes still answer when one is halted
	client := dialCluster(t, cluster)
	store := refreshtest.New(refresh.Config{Redis: client, Keys: refreshtest.NewKeys(), Timeout: 10 * time.Second})

	// The node to halt must not store the keys of the client "login".
	clientsNode, _ := cluster.Owner(t, "signet:nc:"+hashTag("login"))
	silent := (clientsNode + 1) % len(cluster.Masters)
	session := createAwayFrom(t, cluster, store, silent)
	cluster.Masters[silent].Halt(t)

	// go-redis sends a command without a key to a random node. The store must not use such commands,
	// and the repeats make it likely that one of them would go to the silent node.
	for range 2 * len(cluster.Masters) {
		denied, err := store.Denied(t.Context(), refresh.AccessToken{SID: session.SID, Subject: session.Subject, ClientID: session.ClientID})
		if err != nil || denied {
			t.Fatalf("denied %v, %v, want false", denied, err)
		}
		page, _, err := store.List(t.Context(), refresh.ListRequest{Owner: refresh.Owner{Subject: session.Subject}})
		if err != nil || len(page) != 1 {
			t.Fatalf("listed %d sessions, %v, want 1", len(page), err)
		}
	}
	if ended, err := store.Revoke(t.Context(), session.SID, refresh.Owner{ClientID: session.ClientID}); err != nil || !ended {
		t.Fatalf("ended %v, %v, want true", ended, err)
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

// createAwayFrom creates a session that has no keys on the given node. It tries random subjects until
// it finds one. The keys of the client "login" must be on other nodes.
func createAwayFrom(t *testing.T, cluster *redistest.Cluster, store *refresh.Store, node int) refresh.Session {
	t.Helper()
	isAway := func(key string) bool {
		owner, _ := cluster.Owner(t, key)
		return owner != node
	}
	for {
		_, session, err := createFor(t.Context(), store, "user:"+rand.Text())
		if err != nil {
			t.Fatal(err)
		}
		if isAway("signet:s:"+session.SID) && isAway("signet:u:"+hashTag(session.Subject)) {
			return session
		}
	}
}

// hashTag returns the part of a key that stands for a subject or a client.
func hashTag(name string) string {
	sum := sha256.Sum256([]byte(name))
	return "{" + base64.RawURLEncoding.EncodeToString(sum[:])[:22] + "}"
}
