package redisconn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"signet/internal/wait"
)

// defaultSentinelPoll is how often the Sentinels are asked for the primary's address. Polling
// detects a Sentinel that has failed, and any announcement that was missed.
const defaultSentinelPoll = time.Second

// A sentinelDialer connects to the primary that most Sentinels name, and closes those
// connections when they name another. Closing them matters because the old primary keeps
// accepting writes for about ten seconds after a failover, and then discards them. See
// https://redis.io/docs/latest/develop/reference/sentinel-clients/.
//
// It replaces go-redis's failover client, which subscribes to channels that differ between
// versions, ignores a denied subscription, and stays with the fastest Sentinel even if that
// Sentinel is cut off from its peers.
type sentinelDialer struct {
	options      *redis.UniversalOptions
	pollInterval time.Duration
	logger       *slog.Logger
	denial       wait.Outage
	unconfirmed  wait.Outage
	split        wait.Outage
	announced    chan struct{} // tells watch to poll immediately
	conns        connSet       // open connections to primary

	// turn is a lock that guards the next six fields. It is held from the start of a poll
	// until its result has been applied, so that an older result cannot override a newer one.
	turn       chan struct{}
	sentinels  map[string]*sentinel // by address
	former     map[string]bool      // addresses that were the primary before
	polled     time.Time            // when the last poll began
	pollErr    error
	followed   time.Time // when followNames last tried the configured addresses
	splitSince time.Time // when the configured addresses began to lead to different groups; zero if they do not

	mu          sync.Mutex              // guards the fields below
	primary     string                  // written with turn held too, so either lock suffices for reading
	views       map[string]sentinelView // the last response from each address
	dialed      bool                    // a dial has ended since watch last checked
	watching    bool
	peerReached bool     // a Sentinel has responded at an address that is not configured
	lastPeers   []string // the run IDs in the last peer list that was not too short; see isTooShort

	// lastShortest is the number of peers from which the previous roster computed its listed
	// field. It keeps a restarted Sentinel from being counted twice. For example, A, B and C each
	// list two peers. C returns with a new address and run ID, so A and B list three, including
	// the dead C. While the new C has yet to list them, lastShortest keeps the count at three
	// Sentinels instead of four, so that two are still a majority.
	lastShortest int
}

func newSentinelDialer(options *redis.UniversalOptions, pollInterval time.Duration, logger *slog.Logger) *sentinelDialer {
	return &sentinelDialer{
		options:      options,
		pollInterval: pollInterval,
		logger:       logger,
		denial: wait.Outage{
			FailureMessage: "Sentinel denied the subscription to " + switchChannel + ", so writes can be lost for an extra second after a failover; " +
				"allow +subscribe and &" + switchChannel + " for redis.sentinel_username",
			RecoveryMessage: "Sentinel accepted the subscription to " + switchChannel,
		},
		unconfirmed: wait.Outage{
			FailureMessage:  "too few Sentinels confirm a change of the Redis primary; make every Sentinel reachable, or restart this replica if that server is the primary",
			RecoveryMessage: "the Redis primary is no longer in doubt",
		},
		split: wait.Outage{
			FailureMessage:  "redis.addresses lead to different groups of Sentinels, so the primary can alternate and sessions can be lost; move all names together",
			RecoveryMessage: "redis.addresses lead to one group of Sentinels",
		},
		followed:  time.Now(),
		announced: make(chan struct{}, 1),
		turn:      make(chan struct{}, 1),
		sentinels: map[string]*sentinel{},
		former:    map[string]bool{},
		views:     map[string]sentinelView{},
	}
}

// dial connects to the primary. It always polls the Sentinels first, because a former primary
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
	d.mu.Lock()
	defer d.mu.Unlock()
	if address != d.primary {
		_ = socket.Close()
		return nil, fmt.Errorf("the primary moved from %s to %s while connecting", address, d.primary)
	}
	return d.conns.add(socket), nil
}

// locate returns the primary's address according to a poll that began after the call, and
// closes all connections to any other address. Concurrent callers share a poll.
func (d *sentinelDialer) locate(ctx context.Context) (string, error) {
	called := time.Now()
	select {
	case d.turn <- struct{}{}:
		defer func() { <-d.turn }()
	case <-ctx.Done():
		return "", fmt.Errorf("waiting for the Sentinels: %w", ctx.Err())
	}
	if !d.polled.After(called) {
		d.polled = time.Now()
		d.pollErr = d.update(context.WithoutCancel(ctx))
	}
	return d.primary, d.pollErr
}

// update polls the Sentinels and applies the result. d.turn must be held.
func (d *sentinelDialer) update(ctx context.Context) error {
	v, err := d.poll(ctx)
	if err != nil {
		return err
	}
	d.split.LogChange(ctx, d.logger, d.checkOneGroup())

	previous := d.primary
	all := d.roster()
	d.followNames(ctx, all)
	elected, err := v.elect(previous, d.former, all)
	if v.majorityOf(all.fewest) != "" { // otherwise the fault may be in this host's network
		d.forgetSilentPeers()
	}

	var doubt error
	if named := v.majorityOf(v.responded()); named != "" && named != elected {
		doubt = fmt.Errorf("%d of %d Sentinels name %s", len(v.voters[named]), all.listed, named)
	}
	d.unconfirmed.LogChange(ctx, d.logger, doubt)
	if err != nil || elected == previous {
		return err
	}

	d.mu.Lock()
	d.primary = elected
	d.mu.Unlock()
	// Commands in flight fail, and the pool discards idle connections when it checks them.
	for _, conn := range d.conns.all() {
		_ = conn.Close()
	}

	if previous != "" {
		d.former[previous] = true
		d.logger.InfoContext(ctx, "Redis primary changed", "from", previous, "to", elected)
	}
	return nil
}

// A sentinelResponse is the result of querying the Sentinel at an address.
type sentinelResponse struct {
	from string
	view sentinelView
	err  error
}

// poll queries all Sentinels concurrently, including those that it learns of on the way. It
// fails if none responds. d.turn must be held.
//
// A command may be waiting, so poll returns as soon as a majority of all Sentinels agrees,
// provided that a peer list shows how many there are. Once it has a response, it also does not
// wait for Sentinels whose previous query failed.
func (d *sentinelDialer) poll(ctx context.Context) (*vote, error) {
	responses, done := make(chan sentinelResponse), make(chan struct{})
	defer close(done)

	var (
		v       vote
		errs    []error
		enough  <-chan time.Time
		queried = map[string]bool{}
		awaited = map[string]bool{}
	)
	for received := 0; ; received++ {
		all := d.roster()
		d.disconnectExcept(all.addresses)
		for _, address := range all.addresses {
			if queried[address] {
				continue
			}
			queried[address] = true

			if d.sentinels[address] == nil {
				d.sentinels[address] = d.connect(ctx, address)
			}
			s := d.sentinels[address]
			if !s.failing.Load() {
				awaited[address] = true
			}
			go func() {
				select {
				case responses <- d.query(ctx, address, s):
				case <-done:
				}
			}()
		}

		switch {
		case len(all.longest) >= minPeers && v.majorityOf(all.most) != "", v.responded() > 0 && len(awaited) == 0:
			return &v, nil
		case received == len(queried):
			slices.SortFunc(errs, func(a, b error) int { return cmp.Compare(a.Error(), b.Error()) }) // for a stable message
			return nil, fmt.Errorf("no Sentinel reported the primary's address: %w", errors.Join(errs...))
		}

		select {
		case <-enough:
			return &v, nil
		case r := <-responses:
			delete(awaited, r.from)
			if r.err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", r.from, r.err))
				continue
			}
			v.add(r.view, all)
			// Sentinels that hang must not use up the long timeout of an operator's command.
			enough = time.After(max(time.Second, d.options.ReadTimeout/10))
		}
	}
}

// query queries s and records its peers, even if the poll has ended by then.
func (d *sentinelDialer) query(ctx context.Context, address string, s *sentinel) sentinelResponse {
	view, err := s.query(ctx, d.options.MasterName)
	d.mu.Lock()
	defer d.mu.Unlock()
	switch last, seen := d.views[address]; {
	case err == nil:
		d.views[address] = view
		d.peerReached = d.peerReached || !slices.Contains(d.options.Addrs, address)
		if !isTooShort(view.peerIDs, d.lastPeers) {
			d.lastPeers = view.peerIDs
		}
	case seen: // the name may no longer resolve, so let the next poll try the IP address
		last.remote = ""
		d.views[address] = last
	}
	return sentinelResponse{from: address, view: view, err: err}
}

// connect returns a new client for the Sentinel at address, and subscribes to that Sentinel.
func (d *sentinelDialer) connect(ctx context.Context, address string) *sentinel {
	s := newSentinel(address, d.options)
	ctx, s.stopListening = context.WithCancel(ctx)
	go d.listen(ctx, s)
	return s
}

// listen signals d.announced for each of s's announcements until ctx is done. It also
// signals when a subscription is confirmed, in case the primary changed just before.
func (d *sentinelDialer) listen(ctx context.Context, s *sentinel) {
	logger := d.logger.With("sentinel", s.client.Options().Addr)
	for {
		err := s.subscribe(ctx, func() {
			d.denial.LogChange(ctx, logger, nil)
			select {
			case d.announced <- struct{}{}:
			default: // a poll is already due
			}
		})

		pause := d.pollInterval
		if hasErrorPrefix(err, "") && !IsAuthError(err) { // queries report a wrong password
			d.denial.LogChange(ctx, logger, err)
			pause = deniedRetryInterval
		}
		if !wait.Sleep(ctx, pause) {
			return
		}
	}
}

// disconnectExcept disconnects from the Sentinels that are not in keep. d.turn must be held.
func (d *sentinelDialer) disconnectExcept(keep []string) {
	for address, s := range d.sentinels {
		if !slices.Contains(keep, address) {
			s.close()
			delete(d.sentinels, address)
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

// stopIfIdle disconnects from the Sentinels and returns true if there are no connections to
// the primary, and no dial has ended since the previous call.
func (d *sentinelDialer) stopIfIdle() bool {
	d.turn <- struct{}{}
	defer func() { <-d.turn }()
	d.mu.Lock()
	idle := len(d.conns.all()) == 0 && !d.dialed
	d.watching, d.dialed = !idle, false
	d.mu.Unlock()
	if idle {
		d.disconnectExcept(nil)
	}
	return idle
}
