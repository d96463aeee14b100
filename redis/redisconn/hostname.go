package redisconn

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// defaultHostnamePoll is how often the name of a single server or a Sentinel is resolved again.
const defaultHostnamePoll = time.Minute

// A hostnameDialer connects to a single server, and retires those connections once the
// server's name leads to another server that accepts Signet's credentials. Limiting the
// lifetime of connections would be simpler, but would turn a DNS outage into a session
// outage.
type hostnameDialer struct {
	options      *redis.UniversalOptions
	pollInterval time.Duration
	conns        connSet
	scheduled    atomic.Bool // a call of follow is pending
}

func (d *hostnameDialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	socket, err := d.options.Dialer(ctx, network, address)
	if err != nil {
		return nil, err
	}
	conn := d.conns.add(socket)
	d.schedule(context.WithoutCancel(ctx))
	return conn, nil
}

func (d *hostnameDialer) schedule(ctx context.Context) {
	if d.scheduled.CompareAndSwap(false, true) {
		time.AfterFunc(d.pollInterval, func() { d.follow(ctx) })
	}
}

// follow retires the connections that lead elsewhere than a new one does. It schedules itself
// again while there are connections, so it ends after the client is closed.
func (d *hostnameDialer) follow(ctx context.Context) {
	d.scheduled.Store(false)
	conns := d.conns.all()
	if len(conns) == 0 {
		return
	}
	defer d.schedule(ctx)

	options := d.options.Simple()
	remote := recordRemote(options)
	probe := redis.NewClient(options)
	defer func() { _ = probe.Close() }()
	if probe.Ping(ctx).Err() != nil {
		return
	}

	for _, conn := range conns {
		if conn.RemoteAddr().String() != remote() {
			conn.retire()
		}
	}
}
