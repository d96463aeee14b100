package redisconn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	// switchChannel is where a Sentinel announces a new primary. A Sentinel denies a whole
	// SUBSCRIBE command if it names one channel that the user may not read, so subscribing
	// to any other channel would break existing installations.
	switchChannel = "+switch-master"
	// deniedRetryInterval is long because a denial lasts until an operator changes the ACL.
	deniedRetryInterval = 30 * time.Second
)

// A sentinel is a client for one Sentinel's address.
type sentinel struct {
	client        *redis.Client // unlike redis.SentinelClient, it can pipeline
	remote        func() string
	failing       atomic.Bool // the last query failed
	stopListening context.CancelFunc
}

func newSentinel(address string, o *redis.UniversalOptions) *sentinel {
	options := sentinelOptions(address, o)
	s := &sentinel{remote: recordRemote(options)}
	s.client = redis.NewClient(options)
	s.client.AddHook(redialHook{})
	s.client.AddHook(detachedDialHook{timeout: o.DialTimeout})
	return s
}

func (s *sentinel) close() {
	s.stopListening()
	_ = s.client.Close()
}

// A sentinelView is what one Sentinel reports.
type sentinelView struct {
	// id is the same at each of a Sentinel's addresses, such as its name, its IP address and
	// a load balancer. The example ACL does not allow SENTINEL MYID, but every Sentinel lists
	// all the others, so their run IDs identify it. Without peers, id equals remote.
	id      string
	remote  string // the IP address and port that responded
	primary string
	peers   []string // addresses
	peerIDs []string // sorted run IDs
}

// query returns the Sentinel's view of the named primary. It uses a pipeline so that both
// responses come from the same Sentinel even behind a load balancer.
func (s *sentinel) query(ctx context.Context, master string) (sentinelView, error) {
	hostPort := redis.NewStringSliceCmd(ctx, "sentinel", "get-master-addr-by-name", master)
	peers := redis.NewMapStringStringSliceCmd(ctx, "sentinel", "sentinels", master)
	_, err := s.client.Pipelined(ctx, func(pipe redis.Pipeliner) error { return pipe.BatchProcess(ctx, hostPort, peers) })
	if hostPort.Err() == nil && hostPort.Val() == nil { // not sent, as after a failed AUTH
		hostPort.SetErr(err)
	}

	primary, err := primaryAddress(hostPort, master)
	s.failing.Store(err != nil)
	if err != nil {
		return sentinelView{}, err
	}

	view := sentinelView{primary: primary, remote: s.remote()}
	for _, peer := range peers.Val() { // CheckSentinels warns if the command is denied
		view.peers = append(view.peers, net.JoinHostPort(peer["ip"], peer["port"]))
		view.peerIDs = append(view.peerIDs, peer["runid"])
	}
	slices.Sort(view.peerIDs)
	view.id = cmp.Or(strings.Join(view.peerIDs, " "), view.remote)
	return view, nil
}

// subscribe calls received for each message until the subscription fails.
func (s *sentinel) subscribe(ctx context.Context, received func()) error {
	subscription := s.client.Subscribe(ctx, switchChannel)
	defer func() { _ = subscription.Close() }()
	defer context.AfterFunc(ctx, func() { _ = subscription.Close() })() // Receive ignores cancellation
	for {
		if _, err := subscription.Receive(ctx); err != nil {
			return err
		}
		received()
	}
}

// sentinelOptions returns the options for the Sentinel at address. It uses the connection
// options and Sentinel credentials in o.
func sentinelOptions(address string, o *redis.UniversalOptions) *redis.Options {
	return &redis.Options{
		Addr:                     address,
		Username:                 o.SentinelUsername,
		Password:                 o.SentinelPassword,
		Dialer:                   o.Dialer,
		DialTimeout:              o.DialTimeout,
		ReadTimeout:              o.ReadTimeout,
		WriteTimeout:             o.WriteTimeout,
		PoolTimeout:              o.PoolTimeout,
		ReadBufferSize:           o.ReadBufferSize,
		WriteBufferSize:          o.WriteBufferSize,
		ContextTimeoutEnabled:    true,
		MaxRetries:               o.MaxRetries,
		DialerRetries:            o.DialerRetries,
		DisableIdentity:          true,
		Protocol:                 o.Protocol,
		MaintNotificationsConfig: o.MaintNotificationsConfig,
		PipelineReadBufferSize:   o.ReadBufferSize,
		PipelineWriteBufferSize:  o.WriteBufferSize,
	}
}

var (
	errUnknownPrimary = errors.New("the Sentinel does not monitor a primary")
	errSentinelDenied = errors.New("the Sentinel denied access")
	errNotSentinel    = errors.New("the server is not a Sentinel")
)

// primaryAddress returns the result of GET-MASTER-ADDR-BY-NAME. Its error never wraps
// redis.Nil, which the caller of a failed GET command would mistake for a missing key.
func primaryAddress(cmd *redis.StringSliceCmd, master string) (string, error) {
	hostPort, err := cmd.Result()
	switch {
	case errors.Is(err, redis.Nil):
		return "", fmt.Errorf("%w named %q", errUnknownPrimary, master)
	case isAccessDenied(err):
		return "", fmt.Errorf("%w: %w", errSentinelDenied, err)
	case isUnknownCommand(err):
		return "", fmt.Errorf("%w: %w", errNotSentinel, err)
	case err != nil:
		return "", err
	case len(hostPort) != 2:
		return "", fmt.Errorf("got %q from the Sentinel, want a host and a port", hostPort)
	}
	return net.JoinHostPort(hostPort[0], hostPort[1]), nil
}
