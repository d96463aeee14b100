package redisconn

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"signet/internal/multidial"
	"signet/internal/tlsutil"
)

// TLS configures TLS connections to Redis. The files are reloaded for each connection, so
// renewing a certificate does not require a restart.
type TLS struct {
	CACert     string // PEM file of trusted CAs; defaults to the system roots
	Cert, Key  string // PEM files for the client certificate; set both or neither
	ServerName string // name to verify in the server's certificate; defaults to the host
}

// Config configures [Open]. Open does not check for conflicting settings, because the
// config package has already rejected them.
type Config struct {
	// Addresses is required and holds host:port pairs. They name the Sentinels if MasterName
	// is set, the seed nodes if Cluster is set, and otherwise the single server.
	Addresses []string
	// MasterName is the master's name in Sentinel. Leave it empty if Sentinel is not used.
	MasterName string
	Cluster    bool
	// Username and Password are the optional ACL credentials.
	Username, Password string
	// ReadPassword is called for each new connection, so that the password can be rotated
	// without a restart. If ReadPassword is nil or returns an error, Password is used
	// instead.
	ReadPassword func() (string, error)
	// SentinelUsername and SentinelPassword are the optional Sentinel credentials. A password
	// without a username is checked against the Sentinel's requirepass setting.
	SentinelUsername, SentinelPassword string
	TLS                                *TLS // nil for plain TCP
	// Timeout limits how long each command may take and how long to wait for a connection.
	// It defaults to 300ms.
	Timeout time.Duration
	// Logger receives messages about Sentinel failovers. It defaults to slog.Default().
	Logger *slog.Logger

	pollInterval time.Duration  // defaults to defaultSentinelPoll or defaultHostnamePoll
	dial         redis.DialHook // replaces the TCP dialer in tests
}

const (
	// defaultTimeout is short because an OAuth client is waiting for its token while the
	// command runs.
	defaultTimeout = 300 * time.Millisecond
	// extraDialTime is added to the command timeout when dialing, to allow for the TLS
	// handshake and AUTH.
	extraDialTime = 200 * time.Millisecond

	// clusterReloadInterval is how often the cluster's slot map is reloaded. go-redis also
	// reloads it after a MOVED redirect, but a dead primary sends no redirects. With
	// go-redis's default interval, that primary's sessions would stay unavailable for up to
	// a minute after a failover.
	clusterReloadInterval = 500 * time.Millisecond

	// fallbackDelay is how long to wait for one of a name's addresses before also trying the next.
	// Go's default of 300 ms (RFC 6555) would use up the caller's whole timeout. RFC 8305
	// section 5 allows as little as 10 ms, and network latency to Redis is low.
	fallbackDelay = 50 * time.Millisecond
)

// Client is an alias that lets other packages pass a client along without importing
// go-redis.
type Client = redis.UniversalClient

// NewUnreachableClient returns a client whose commands all fail with err.
func NewUnreachableClient(err error) Client {
	return redis.NewClient(&redis.Options{
		Dialer:        func(context.Context, string, string) (net.Conn, error) { return nil, err },
		MaxRetries:    -1,
		DialerRetries: 1,
	})
}

// Open returns a Redis client. The client connects lazily, so Open succeeds even while
// Redis is down.
func Open(c Config) (Client, error) {
	options, err := c.options()
	if err != nil {
		return nil, fmt.Errorf("setting up TLS: %w", err)
	}
	dialHook := detachedDialHook{timeout: 2 * options.DialTimeout}

	if c.Cluster {
		cluster := options.Cluster()
		cluster.ClusterStateReloadInterval = clusterReloadInterval
		client := redis.NewClusterClient(cluster)
		client.OnNewNode(func(node *redis.Client) {
			node.AddHook(dialHook)
			node.AddHook(&clusterSlotsHook{})
		})
		return client, nil
	}

	server := options.Simple()
	if c.MasterName != "" {
		server.Dialer = newSentinelDialer(options, cmp.Or(c.pollInterval, defaultSentinelPoll), cmp.Or(c.Logger, slog.Default())).dial
	} else if _, err := netip.ParseAddrPort(server.Addr); err != nil {
		server.Dialer = (&hostnameDialer{options: options, pollInterval: cmp.Or(c.pollInterval, defaultHostnamePoll)}).dial
	}

	client := redis.NewClient(server)
	client.AddHook(redialHook{})
	client.AddHook(dialHook)
	client.AddHook(&readOnlyHook{})
	return client, nil
}

// Timeout returns how long each of client's commands may take.
func Timeout(client Client) time.Duration {
	switch c := client.(type) {
	case *redis.Client:
		return c.Options().ReadTimeout
	case *redis.ClusterClient:
		return c.Options().ReadTimeout
	default:
		return defaultTimeout
	}
}

func (c *Config) options() (*redis.UniversalOptions, error) {
	timeout := cmp.Or(c.Timeout, defaultTimeout)
	options := &redis.UniversalOptions{
		Addrs:            c.Addresses,
		MasterName:       c.MasterName,
		Username:         c.Username,
		Password:         c.Password,
		SentinelUsername: c.SentinelUsername,
		SentinelPassword: c.SentinelPassword,
		DialTimeout:      timeout + extraDialTime,
		ReadTimeout:      timeout,
		WriteTimeout:     timeout,
		PoolTimeout:      timeout,
		// go-redis otherwise ignores the context's deadline.
		ContextTimeoutEnabled: true,
		// By default, go-redis silently resends a script whose response was lost. Leave
		// retries to the callers, which can decide whether a retry is safe. (The cluster
		// client resends regardless, which is safe because all our scripts are idempotent.)
		MaxRetries:    -1,
		DialerRetries: 1,
		// The pool size is per node. Pipelines use another 10 connections.
		PoolSize: 64,
		// Without this limit, callers that find the pool empty would all dial at once,
		// leaving the host too busy to finish any TLS handshake in time.
		MaxConcurrentDials: 8,
		// Requests and responses are a few hundred bytes. The default is 32 KiB per buffer.
		ReadBufferSize:  4 << 10,
		WriteBufferSize: 4 << 10,
		// A pipeline holds up to a few hundred requests. The default is 128 KiB per buffer.
		PipelineReadBufferSize:  64 << 10,
		PipelineWriteBufferSize: 64 << 10,
		// Open-source Redis has no maintenance notifications.
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
		// Skip CLIENT SETINFO. Redis versions before 7.2 do not have the command and cannot
		// load an ACL that allows it.
		DisableIdentity: true,
		// Use RESP2. Signet does not need RESP3 push messages, and go-redis would check for
		// them on every response. tlsConn relies on this setting.
		Protocol: 2,
	}

	if c.ReadPassword != nil {
		options.CredentialsProvider = func() (username, password string) {
			password, err := c.ReadPassword()
			if err != nil {
				password = c.Password
			}
			return c.Username, password
		}
	}

	dialer := multidial.Dialer{Timeout: options.DialTimeout, Delay: fallbackDelay}
	options.Dialer = dialer.DialContext
	if c.dial != nil {
		options.Dialer = c.dial
	}
	if c.TLS != nil {
		t, err := c.TLS.config()
		if err != nil {
			return nil, err
		}
		options.Dialer, err = tlsutil.Dialer(dialer, t, c.TLS.CACert)
		if err != nil {
			return nil, fmt.Errorf("reading the CA certificates: %w", err)
		}
		options.Dialer = explainHandshake(options.Dialer)
	}
	return options, nil
}

// config returns the TLS configuration. It leaves the root CAs unset, because the dialer
// loads them.
func (t *TLS) config() (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: t.ServerName}
	if t.Cert == "" {
		return c, nil
	}
	load := func() (*tls.Certificate, error) {
		pair, err := tlsutil.LoadPair(t.Cert, t.Key)
		if err != nil {
			return nil, fmt.Errorf("reading the client certificate: %w", err)
		}
		return &pair, nil
	}
	if _, err := load(); err != nil { // fail in Open rather than on the first command
		return nil, err
	}
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return load() }
	return c, nil
}

// LogTo redirects go-redis's process-wide log from stderr to logger.
func LogTo(logger *slog.Logger) { redis.SetLogger(clientLogger{logger}) }

type clientLogger struct{ *slog.Logger }

// Printf logs at debug level because go-redis logs the same messages repeatedly during an
// outage. Failed requests are counted and logged elsewhere.
func (l clientLogger) Printf(ctx context.Context, format string, v ...any) {
	l.DebugContext(ctx, "redis client: "+fmt.Sprintf(format, v...))
}
