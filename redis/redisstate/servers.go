package redisstate

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"signet/redis/redisconn"
)

func (g *Guard) isCluster() bool {
	_, cluster := g.client.(*redis.ClusterClient)
	return cluster
}

// identifyServers makes each new connection read its server's identity before it serves a request.
func (g *Guard) identifyServers() {
	switch client := g.client.(type) {
	case *redis.ClusterClient:
		client.OnNewNode(g.identifyConnections)
	case *redis.Client:
		g.identifyConnections(client)
	}
}

func (g *Guard) identifyConnections(client *redis.Client) {
	retire := redisconn.TrackConnections(client)
	var last atomic.Value // the identity behind the previous connection

	client.Options().OnConnect = func(ctx context.Context, conn *redis.Conn) error {
		info, err := redisconn.ReadServerInfo(ctx, conn)
		if err != nil || (info.IsReplica && g.isCluster()) { // probe meets such a node once it is promoted
			return err
		}

		previous := last.Swap(info.Identity)
		switch met := g.meet(info.Identity); {
		case previous == nil:
		case met:
			retire() // a load balancer leaves them with the former server
		case previous != info.Identity:
			g.doubt()
		case info.Identity == "": // usually the pool has only grown
			g.cfg.Log.Hurry()
		}
		return nil
	}
}

// meet makes checks await a sync if the server is new, and reports whether it is. A known server is
// no reason to wait, because a proxy may present each of its shards in turn.
func (g *Guard) meet(identity string) bool {
	if _, known := g.servers.Load(identity); known {
		return false
	}
	raise(&g.needed, g.cfg.Log.NextSync())
	g.doubt()
	g.servers.Store(identity, nil) // last, or another connection could overtake the sync
	return true
}

// doubt reacts to a Redis that may lack revocations, without making a check wait.
func (g *Guard) doubt() {
	g.repair.due.Store(true)
	g.cfg.Log.Hurry() // which also overcomes a lagging standby
}

// probe notices a server that has changed without breaking a connection, and updates its cursor.
func (g *Guard) probe(ctx context.Context, primary redis.Cmdable, key string) error {
	info, err := redisconn.ReadServerInfo(ctx, primary)
	if err != nil {
		return err
	}
	g.meet(info.Identity)

	err = g.updateCursor(ctx, primary, key)
	if errors.Is(err, errCursorNotWritten) { // it responds, so checks can use it
		return nil
	}
	return err
}

// eachPrimary calls fn with each primary and the key of its cursor, concurrently. That key
// is the first of a fixed series that the primary serves.
func (g *Guard) eachPrimary(ctx context.Context, fn func(ctx context.Context, primary redis.Cmdable, key string) error) error {
	key := func(i int) string { return g.prefix + cursorPrefix + "{" + strconv.Itoa(i) + "}" }
	cluster, ok := g.client.(*redis.ClusterClient)
	if !ok {
		return fn(ctx, g.client, key(0))
	}

	const keys = 1024 // they all but certainly reach a primary that has a hundredth of the slots
	seen := map[*redis.Client]bool{}
	errs := make([]error, keys)
	var wg sync.WaitGroup
	for i := range keys {
		primary, err := cluster.MasterForKey(ctx, key(i))
		if err != nil {
			errs[i] = err
			break
		}
		if !seen[primary] {
			seen[primary] = true
			wg.Go(func() { errs[i] = fn(ctx, primary, key(i)) })
		}
	}
	wg.Wait()
	return errors.Join(errs...)
}
