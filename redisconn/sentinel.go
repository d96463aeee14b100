package redisconn

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/internal/wait"
)

const (
	// switchChannel is where a Sentinel announces a new primary. A Sentinel denies a whole
	// SUBSCRIBE command if it names one channel that the user may not read, so subscribing
	// to any other channel would break existing installations.
	switchChannel = "+switch-master"
	// defaultSentinelPoll is how often the Sentinel is asked for the primary's address.
	// Polling detects a Sentinel that has failed, and any announcement that was missed.
	defaultSentinelPoll = time.Second
	// deniedRetryInterval is long because a denial lasts until an operator changes the ACL.
	deniedRetryInterval = 30 * time.Second
)

// A sentinelDialer connects to the primary that the Sentinels name, and closes those
// connections when they name another. Closing them matters because the old primary keeps
// accepting writes for about ten seconds after a failover, and then discards them. See
// https://redis.io/docs/latest/develop/reference/sentinel-clients/.
//
// It replaces go-redis's failover client, which subscribes to channels that differ between
// versions, ignores a denied subscription, and does not move to another Sentinel until it
// needs a new connection.
type sentinelDialer struct {
	options      *redis.UniversalOptions
	pollInterval time.Duration
	logger       *slog.Logger
	denial       wait.Outage
	announced    chan struct{} // tells watch to query the Sentinel immediately

	// turn is a lock that guards the next three fields. It is held from sending a query
	// until the response has been applied, so that an older response cannot override a
	// newer one.
	turn          chan struct{}
	sentinel      *redis.SentinelClient // nil if none is selected
	stopListening context.CancelFunc
	peers         []string // addresses of the last selected Sentinel and its peers

	mu       sync.Mutex // guards the fields below
	primary  string
	conns    map[*primaryConn]struct{} // open connections to primary
	dialed   bool                      // a dial has ended since watch last checked
	watching bool
}

func newSentinelDialer(options *redis.UniversalOptions, pollInterval time.Duration, logger *slog.Logger) *sentinelDialer {
	return &sentinelDialer{
		options: options, pollInterval: pollInterval, logger: logger,
		denial: wait.Outage{
			FailureMessage: "Sentinel denied the subscription to " + switchChannel + ", so writes can be lost for an extra second after a failover; " +
				"allow +subscribe and &" + switchChannel + " for redis.sentinel_username",
			RecoveryMessage: "Sentinel accepted the subscription to " + switchChannel,
		},
		announced: make(chan struct{}, 1),
		turn:      make(chan struct{}, 1),
		conns:     map[*primaryConn]struct{}{},
	}
}

// dial connects to the primary. It always asks a Sentinel first, because a former primary
// that has restarted accepts writes until a Sentinel demotes it.
func (d *sentinelDialer) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	defer d.keepWatching(ctx)
	address, err := d.locate(ctx)
	if err != nil {
		return nil, err
	}
	socket, err := d.options.Dialer(ctx, network, address)
	if err != nil {
		return nil, err
	}
	conn := &primaryConn{Conn: exposeSocket(socket), dialer: d}
	d.mu.Lock()
	defer d.mu.Unlock()
	if address != d.primary {
		_ = socket.Close()
		return nil, fmt.Errorf("the primary moved from %s to %s while connecting", address, d.primary)
	}
	d.conns[conn] = struct{}{}
	return conn, nil
}

// locate asks a Sentinel for the primary's address, and closes all connections to any other
// address. It keeps using one Sentinel for as long as that Sentinel responds, because the
// Sentinels learn of a failover at different times.
func (d *sentinelDialer) locate(ctx context.Context) (address string, err error) {
	select {
	case d.turn <- struct{}{}:
		defer func() { <-d.turn }()
	case <-ctx.Done():
		return "", fmt.Errorf("waiting for a Sentinel: %w", ctx.Err())
	}
	if d.sentinel != nil {
		address, err = primaryAddress(ctx, d.sentinel, d.options.MasterName)
		if err != nil && ctx.Err() != nil { // not the Sentinel's fault
			return "", err
		}
		if err != nil {
			d.deselect()
		}
	}
	if d.sentinel == nil {
		if address, err = d.selectSentinel(ctx); err != nil {
			return "", err
		}
	}
	d.setPrimary(address)
	return address, nil
}

func (d *sentinelDialer) setPrimary(address string) {
	d.mu.Lock()
	previous, stale := d.primary, d.conns
	if address == previous {
		d.mu.Unlock()
		return
	}
	d.primary, d.conns = address, map[*primaryConn]struct{}{}
	d.mu.Unlock()
	// Commands in flight fail, and the pool discards idle connections when it checks them.
	for conn := range stale {
		_ = conn.Close()
	}
	if previous != "" {
		d.logger.Info("Redis primary changed", "from", previous, "to", address)
	}
}

// A sentinelResponse is the result of asking one Sentinel for the primary's address.
type sentinelResponse struct {
	from     string // the Sentinel's address
	sentinel *redis.SentinelClient
	primary  string
	err      error
}

// selectSentinel selects a Sentinel that agrees with most of the others, and returns the
// address that it reports. The fastest Sentinel would not do, because one that is cut off
// from its peers keeps naming a former primary. d.turn must be held.
func (d *sentinelDialer) selectSentinel(ctx context.Context) (string, error) {
	responses, err := d.queryAll(ctx)
	if err != nil {
		return "", err
	}
	votes := map[string]int{}
	for _, r := range responses {
		votes[r.primary] += 2
	}
	d.mu.Lock()
	votes[d.primary]++ // a tie is no reason to leave the current primary
	d.mu.Unlock()
	best := slices.MaxFunc(responses, func(a, b sentinelResponse) int { return votes[a.primary] - votes[b.primary] })
	for _, r := range responses {
		if r.sentinel != best.sentinel {
			_ = r.sentinel.Close()
		}
	}
	d.use(ctx, best.sentinel, best.from)
	return best.primary, nil
}

// queryAll queries all known Sentinels concurrently, and returns the successful responses in
// the order of their arrival. After the first success it waits only for a fraction of the
// timeout, so that a Sentinel that hangs does not fail the command that is waiting. The caller
// must close the returned clients. d.turn must be held.
func (d *sentinelDialer) queryAll(ctx context.Context) (succeeded []sentinelResponse, _ error) {
	candidates := slices.Compact(slices.Sorted(slices.Values(slices.Concat(d.options.Addrs, d.peers))))
	responses, done := make(chan sentinelResponse), make(chan struct{})
	defer close(done)
	for _, candidate := range candidates {
		go func() {
			r := sentinelResponse{from: candidate, sentinel: newSentinelClient(candidate, d.options)}
			r.primary, r.err = primaryAddress(ctx, r.sentinel, d.options.MasterName)
			select {
			case responses <- r:
			case <-done:
				_ = r.sentinel.Close()
			}
		}()
	}
	errs := make([]error, len(candidates)) // in a fixed order, so that the message is stable
	var enough <-chan time.Time
	for range candidates {
		select {
		case <-enough:
			return succeeded, nil
		case r := <-responses:
			if r.err != nil {
				_ = r.sentinel.Close()
				errs[slices.Index(candidates, r.from)] = fmt.Errorf("%s: %w", r.from, r.err)
				continue
			}
			if succeeded == nil {
				enough = time.After(d.options.ReadTimeout / 4)
			}
			succeeded = append(succeeded, r)
		}
	}
	if succeeded == nil {
		return nil, fmt.Errorf("no Sentinel reported the primary's address: %w", errors.Join(errs...))
	}
	return succeeded, nil
}

// use selects sentinel, subscribes to its announcements and records its peers. d.turn must
// be held.
func (d *sentinelDialer) use(ctx context.Context, sentinel *redis.SentinelClient, address string) {
	listenCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	d.sentinel, d.stopListening = sentinel, stop
	go d.listen(listenCtx, sentinel)
	peers, err := sentinel.Sentinels(ctx, d.options.MasterName).Result()
	if err != nil { // CheckSentinels warns about this
		return
	}
	d.peers = []string{address} // a Sentinel does not list itself
	for _, peer := range peers {
		d.peers = append(d.peers, net.JoinHostPort(peer["ip"], peer["port"]))
	}
}

// deselect disconnects from the selected Sentinel, if any. d.turn must be held.
func (d *sentinelDialer) deselect() {
	if d.sentinel == nil {
		return
	}
	d.stopListening()
	_ = d.sentinel.Close()
	d.sentinel = nil
}

// listen stays subscribed to sentinel's announcements until ctx is done.
func (d *sentinelDialer) listen(ctx context.Context, sentinel *redis.SentinelClient) {
	for {
		err := d.subscribe(ctx, sentinel)
		pause := d.pollInterval
		if _, denied := errors.AsType[redis.Error](err); denied {
			d.denial.LogChange(ctx, d.logger, err)
			pause = deniedRetryInterval
		}
		if !wait.Sleep(ctx, pause) {
			return
		}
	}
}

// subscribe signals d.announced for each announcement until the subscription fails. It also
// signals when the subscription is confirmed, in case the primary changed just before.
func (d *sentinelDialer) subscribe(ctx context.Context, sentinel *redis.SentinelClient) error {
	subscription := sentinel.Subscribe(ctx, switchChannel)
	defer func() { _ = subscription.Close() }()
	defer context.AfterFunc(ctx, func() { _ = subscription.Close() })() // Receive ignores cancellation
	for {
		if _, err := subscription.Receive(ctx); err != nil {
			return err
		}
		d.denial.LogChange(ctx, d.logger, nil)
		select {
		case d.announced <- struct{}{}:
		default: // a query is already due
		}
	}
}

// keepWatching starts watch unless it is running.
func (d *sentinelDialer) keepWatching(ctx context.Context) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dialed = true
	if !d.watching {
		d.watching = true
		go d.watch(context.WithoutCancel(ctx))
	}
}

// watch locates the primary after each announcement and once per poll interval. It returns
// once the dialer is idle, which is how it ends after the Redis client is closed.
func (d *sentinelDialer) watch(ctx context.Context) {
	tick := time.NewTicker(d.pollInterval)
	defer tick.Stop()
	for {
		// If no Sentinel responds, the open connections remain in use, and dial reports the
		// error.
		_, _ = d.locate(ctx)
		select {
		case <-d.announced:
		case <-tick.C:
			if d.stopIfIdle() {
				return
			}
		}
	}
}

// stopIfIdle disconnects from the Sentinel and returns true if there are no connections to
// the primary, and no dial has ended since the previous call.
func (d *sentinelDialer) stopIfIdle() bool {
	d.turn <- struct{}{}
	defer func() { <-d.turn }()
	d.mu.Lock()
	idle := len(d.conns) == 0 && !d.dialed
	d.watching, d.dialed = !idle, false
	d.mu.Unlock()
	if idle {
		d.deselect()
	}
	return idle
}

// A primaryConn is a connection that its dialer closes after a failover.
type primaryConn struct {
	net.Conn

	dialer *sentinelDialer
}

func (c *primaryConn) Close() error {
	c.dialer.mu.Lock()
	delete(c.dialer.conns, c)
	c.dialer.mu.Unlock()
	return c.Conn.Close()
}

// SyscallConn lets the pool detect that the connection is closed. See [tlsConn].
func (c *primaryConn) SyscallConn() (syscall.RawConn, error) { return rawConn(c.Conn) }

// newSentinelClient returns a client for the Sentinel at address. It uses the connection
// options and Sentinel credentials in o.
func newSentinelClient(address string, o *redis.UniversalOptions) *redis.SentinelClient {
	return redis.NewSentinelClient(&redis.Options{
		Addr: address, Username: o.SentinelUsername, Password: o.SentinelPassword, Dialer: o.Dialer,
		DialTimeout: o.DialTimeout, ReadTimeout: o.ReadTimeout, WriteTimeout: o.WriteTimeout, PoolTimeout: o.PoolTimeout,
		ReadBufferSize: o.ReadBufferSize, WriteBufferSize: o.WriteBufferSize,
		ContextTimeoutEnabled: true, MaxRetries: o.MaxRetries, DialerRetries: o.DialerRetries, DisableIdentity: true, Protocol: o.Protocol,
		MaintNotificationsConfig: o.MaintNotificationsConfig,
	})
}

var errUnknownPrimary = errors.New("the Sentinel does not monitor a primary")

// primaryAddress asks sentinel for the address of the named primary. Its error never wraps
// redis.Nil, which the caller of a failed GET command would mistake for a missing key.
func primaryAddress(ctx context.Context, sentinel *redis.SentinelClient, master string) (string, error) {
	hostPort, err := sentinel.GetMasterAddrByName(ctx, master).Result()
	switch {
	case errors.Is(err, redis.Nil):
		return "", fmt.Errorf("%w named %q", errUnknownPrimary, master)
	case err != nil:
		return "", err
	case len(hostPort) != 2:
		return "", fmt.Errorf("got %q from the Sentinel, want a host and a port", hostPort)
	}
	return net.JoinHostPort(hostPort[0], hostPort[1]), nil
}
