package redisstate

import (
	"context"
	"errors"
	"strconv"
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
		switch {
		case err != nil:
			return err
		case info.Identity == "":
			g.doubt(&g.wanted)
		case info.IsReplica && g.isCluster(): // it serves only the slot map; probe meets it once it is promoted
		default:
			previous := last.Swap(info.Identity)
			if g.meet(info.Identity) && previous != nil {
				retire() // a load balancer leaves them with the former server
			}
		}
		return nil
	}
}

// meet makes checks await a sync if the server is new, and reports whether it is. A known server is
// no reason, because a proxy may present each of its shards in turn.
func (g *Guard) meet(identity string) bool {
	if _, known := g.servers.Load(identity); known {
		return false
	}
	g.doubt(&g.needed)
	g.servers.Store(identity, nil) // last, or another connection could overtake the doubt
	return true
}

// doubt notes that Redis may lack revocations, and sets number to that of the next sync.
func (g *Guard) doubt(number *atomic.Int64) {
	raise(number, g.cfg.Log.NextSync())
	g.repair.due.Store(true)
	g.cfg.Log.Hurry() // a lagging standby may serve that sync
}

// probe notices a server that has changed without breaking a connection, and updates its cursor.
func (g *Guard) probe(ctx context.Context, primary redis.Cmdable, key string) error {
	info, err := redisconn.ReadServerInfo(ctx, primary)
	if err != nil {
		return err
	}
	if info.Identity != "" {
		g.meet(info.Identity)
	}

	err = g.updateCursor(ctx, primary, key)
	if errors.Is(err, errCursorNotWritten) { // it responds, so checks can use it
		return nil
	}
	return err
}

// eachPrimary calls fn with each primary and the key of its cursor, and continues after an error.
// That key is the first of a fixed series that the primary serves.
func (g *Guard) eachPrimary(ctx context.Context, fn func(ctx context.Context, primary redis.Cmdable, key string) error) (errs error) {
	key := func(i int) string { return g.prefix + cursorPrefix + "{" + strconv.Itoa(i) + "}" }
	cluster, ok := g.client.(*redis.ClusterClient)
	if !ok {
		return fn(ctx, g.client, key(0))
	}

	const keys = 1024 // they all but certainly reach a primary that has a hundredth of the slots
	seen := map[*redis.Client]bool{}
	for i := range keys {
		primary, err := cluster.MasterForKey(ctx, key(i))
		if err != nil {
			return errors.Join(errs, err)
		}
		if !seen[primary] {
			seen[primary] = true
			errs = errors.Join(errs, fn(ctx, primary, key(i)))
		}
	}
	return errs
}
