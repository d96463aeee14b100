package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"runtime/debug"
	"sync/atomic"
	"time"

	"signet/audit/journal"
	"signet/clients"
	"signet/clients/assertion"
	"signet/config"
	"signet/httpapi"
	"signet/internal/clocks"
	"signet/internal/redisstate"
	"signet/issuer"
	"signet/refresh"
	"signet/server/connect"
	"signet/server/status"
	"signet/signer"
	"signet/vaultkeys"
	"signet/vaultkeys/keycache"
	"signet/vaultkeys/mackeys"
	"signet/vaultkeys/signqueue"
	"signet/vaultkeys/vaultapi"
)

// service is a replica: the parts of `signet serve`, connected to each other. assemble makes
// the parts, and run starts and ends them.
type service struct {
	*process

	// Made by openJournal.
	journal *journal.Journal

	// Made by connectVault.
	vault    *vaultapi.Conn
	rings    *vaultkeys.Rings       // the keys of access tokens
	profiles *vaultkeys.ProfileKeys // the keys of JWTs for other servers
	cache    *keycache.Cache        // the JWK set in a file, for a start without Vault
	macKeys  *mackeys.Keys          // the secrets behind refresh tokens
	queue    *signqueue.Queue       // sends signatures to Vault in batches
	keeper   *ringKeeper            // rotates the rings; nil = the configuration has no keeper section

	// Made by openClients.
	registry *clients.Registry

	// Made by assemble, from all of the above.
	usage       *redisstate.UseCounter // counts how often each kid is used
	canary      *signer.Canary         // makes trial signatures, to see whether each ring can sign
	redisCanary *redisstate.Canary     // makes trial writes, to see whether users could log in
	standstill  *clocks.PauseDetector
	status      *status.Page
	api         *httpapi.Server

	// awaitsRedis is true if the last try to read the rings at start failed because of Redis,
	// which has the list of revoked kids.
	awaitsRedis atomic.Bool
	// notRead is why the last failed try to read keys at start has failed; nil = none has.
	notRead atomic.Pointer[error]
}

// assemble makes the parts of a replica that need each other. It sends nothing to Vault or Redis yet.
func (s *service) assemble() error {
	cfg := s.cfg
	if err := s.connectRedis(); err != nil {
		return err
	}
	if err := s.connectVault(); err != nil {
		return err
	}
	if err := s.openClients(); err != nil {
		return err
	}
	s.usage = redisstate.NewUseCounter(redisstate.UseCounterConfig{
		VerificationKey: s.rings.VerificationKey,
		Add:             s.shared.Uses.Add,
		Interval:        cfg.Keys.RefreshInterval,
		Logger:          s.logger,
		Registerer:      s.metrics,
	})
	s.canary = signer.NewCanary(signer.CanaryConfig{
		Keys:        s.rings,
		Backend:     s.queue,
		RecordCount: s.countRecords, // while it grows, canaries put the hash of the records into Vault's audit log
		Rings:       cfg.RingNames(),
		Logger:      s.logger,
		Registerer:  s.metrics,
	})
	s.redisCanary = s.shared.Canary(s.metrics)
	s.standstill = clocks.NewPauseDetector(time.Now)
	s.standstill.OnResume = func() {
		s.logger.Warn("this process has stood still: for some seconds it answers 503 where an old request could log a user out",
			"remedy", "see whether its machine was paused, moved or overloaded")
	}
	mistakes := clientMistakes(s.registry.Errors)
	s.metrics.MustRegister(mistakes)
	s.status = status.New(status.Config{
		Replica:             cfg.Audit.Replica,
		Version:             s.version,
		Issuer:              cfg.Issuer,
		AwaitedServer:       s.awaitedServer,
		NotRead:             s.whyNotRead,
		Rings:               s.rings.Status,
		Alarms:              s.alarms,
		CanaryResults:       s.canary.Status,
		RedisFault:          s.redisCanary.Fault,
		ClientMistakes:      mistakes.first,
		CertificatesToRenew: cfg.CertificatesToRenew,
		FormerUntil:         cfg.Keys.Former.Until,
		Gatherer:            s.metrics,
	})
	s.api = s.newAPI()
	return nil
}

// countRecords returns how many issuance records this replica has written.
func (s *service) countRecords() int64 {
	_, n := s.journal.Head()
	return int64(n) //nolint:gosec // G115: no journal gets so long
}

// newAPI makes the HTTP server and the use cases behind it.
func (s *service) newAPI() *httpapi.Server {
	cfg := s.cfg
	clockCheck := clocks.Check{DiffersFromVault: s.rings.ClockSkewed, RedisTime: s.shared.Time, Skew: cfg.Keys.ClockSkew}
	assertions := assertion.New(assertion.Config{
		Clients:    s.registry,
		Audiences:  []string{cfg.Issuer, httpapi.TokenEndpoint(cfg.Issuer)},
		UseOnce:    s.shared.Denied.UseOnce,
		ClockSkew:  cfg.Keys.ClockSkew,
		ClockCheck: clockCheck,
		Logger:     s.logger,
	})
	return httpapi.New(httpapi.Config{
		Issuer:            cfg.Issuer,
		Service:           s.newUseCases(clockCheck),
		Clients:           s.registry,
		Assertions:        assertions,
		Keys:              s.keySet,
		OnJWKSFetch:       s.usage.Fetched,
		Algorithms:        s.rings.Algorithms,
		PendingDependency: s.awaitedServer,
		Alarms:            s.alarms,
		CanaryResults:     s.canary.Status,
		Rings:             cfg.RingNames(),
		Status:            s.status.Write,
		Emit:              s.journal.Emit,
		OnAuthenticated:   s.shared.ClientUses.Record,
		TrustedProxies:    cfg.Listen.TrustedProxies,
		NonceSecrets:      s.macKeys,
		ClockCheck:        clockCheck,
		Deadline:          config.RequestDeadline,
		BodyMemoryLimit:   maxUnfinished(debug.SetMemoryLimit(-1)),
		Logger:            s.logger,
		Registerer:        s.metrics,
		Gatherer:          s.metrics,
	})
}

// maxUnfinished returns how many bytes the unfinished bodies of requests may hold together, if the heap may have
// memoryLimit bytes. math.MaxInt64 means that it has no limit, and then the result is 0, which means the same for
// httpapi.
//
// It is a quarter. Until garbage is collected, a body takes about twice its size, and its connection takes some too.
func maxUnfinished(memoryLimit int64) int64 {
	if memoryLimit == math.MaxInt64 {
		return 0
	}
	return memoryLimit / 4
}

// newUseCases makes the issuer, with its signer and its store of sessions.
func (s *service) newUseCases(clockCheck clocks.Check) *issuer.Issuer {
	cfg := s.cfg
	sessions := connect.SessionsConfig(cfg, s.redis, s.logger)
	sessions.Keys = s.macKeys
	sessions.PolicyFor = issuer.SessionPolicies(refresh.SessionPolicy{Idle: cfg.Refresh.Idle, Grace: cfg.Refresh.Grace}, s.registry)
	sessions.RecentlyResumed = s.standstill.RecentlyResumed
	sessions.Events = s.noteRefresh
	sessions.Registerer = s.metrics
	return issuer.New(issuer.Config{
		Signer: signer.New(signer.Config{
			Keys:        s.rings,
			ProfileKeys: s.profiles,
			Backend:     s.queue,
			Breaker:     s.canary,
			Issuer:      cfg.Issuer,
			MaxTTL:      config.MaxTTLCap,
			ClockSkew:   cfg.Keys.ClockSkew,
			ClockCheck:  clockCheck,
		}),
		Sessions:        refresh.New(sessions),
		Denylist:        s.shared.Denied,
		Clients:         s.registry,
		MaxTTLs:         cfg.MaxTTLs(),
		DefaultRing:     cfg.Rings[0].Name,
		Profiles:        cfg.JWTs,
		DefaultTTL:      cfg.Tokens.TTL,
		SessionTTL:      cfg.Refresh.Absolute,
		ListConcurrency: s.queue.FairShare(httpapi.MaxBatches),
		ClockSkew:       cfg.Keys.ClockSkew,
		ClockCheck:      clockCheck,
		Ready:           s.rings.Ready,
		Usage:           s.usage,
		Emit:            s.journal.Emit,
		Registerer:      s.metrics,
	})
}

// connectVault makes the connection to Vault, and the parts that use it to read keys and to sign.
func (s *service) connectVault() error {
	cfg := s.cfg
	vault, err := connect.Vault(cfg.Vault, s.version, vaultapi.Config{
		Credentials: connect.Credentials(cfg.Vault.Auth),
		MaxConns:    signqueue.Connections(len(cfg.Rings)+len(cfg.JWTs), cfg.Signing.InFlight),
		Logger:      s.logger,
		Registerer:  s.loginMetrics("issuer"),
	})
	if err != nil {
		return err
	}
	s.vault = vault
	formerKeys, err := cfg.Keys.Former.Keys(time.Now())
	if err != nil {
		return fmt.Errorf("keys.former.file: %w", err)
	}
	s.rings = vaultkeys.NewRings(vaultkeys.RingsConfig{
		Vault:           s.vault,
		SecretIDExpiry:  s.vault.SecretIDExpiry,
		Mount:           cfg.Vault.TransitMount,
		Rings:           cfg.Rings,
		RefreshInterval: cfg.Keys.RefreshInterval,
		JWKSMaxAge:      cfg.Keys.JWKSMaxAge,
		StaleIfError:    cfg.Keys.StaleIfError,
		ClockSkew:       cfg.Keys.ClockSkew,
		RevokedKIDs:     cfg.Keys.RevokedKIDs,
		RequireRevoked:  cfg.Keys.RequireRevokedList,
		Revoked:         s.shared.Revoked,
		KIDs:            s.shared.KIDs,
		JWKSMirrors:     cfg.Keys.Mirrors,
		Former:          vaultkeys.FormerIssuer{Keys: formerKeys, Until: cfg.Keys.Former.Until},
		Events:          s.noteRing,
		Emit:            s.journal.Emit,
		OnReadFailure:   s.suspectRing,
		Logger:          s.logger,
		Registerer:      s.metrics,
	})
	s.profiles = vaultkeys.NewProfileKeys(s.rings, cfg.JWTs)
	s.cache = keycache.Open(keycache.Config{
		Path:     cfg.Keys.CacheFile,
		Interval: cfg.Keys.RefreshInterval,
		MaxAge:   cfg.Keys.JWKSMaxAge,
		Rings:    s.rings,
		Logger:   s.logger,
	})
	s.macKeys = mackeys.New(mackeys.Config{
		Vault:           s.vault,
		Mount:           cfg.Vault.TransitMount,
		Key:             cfg.Refresh.MACKey,
		RefreshInterval: cfg.Keys.RefreshInterval,
		Emit:            s.journal.Emit,
		Logger:          s.logger,
		Registerer:      s.metrics,
	})
	s.queue = signqueue.New(signqueue.Config{
		Vault:      s.vault,
		Mount:      cfg.Vault.TransitMount,
		InFlight:   cfg.Signing.InFlight,
		BatchMax:   cfg.Signing.BatchMax,
		QueueMax:   cfg.Signing.QueueMax,
		VerifyAll:  cfg.Signing.VerifyAll,
		ClockSkew:  cfg.Keys.ClockSkew,
		Journal:    s.journal,
		Reload:     s.rereadRing,
		Logger:     s.logger,
		Registerer: s.metrics,
	})
	if cfg.Keeper == nil {
		return nil
	}
	s.keeper, err = s.newRingKeeper(s.rings.RaiseAlarm)
	return err
}

// suspectRing has the canary test a ring at once. Rings calls it after a failed read, because Vault may
// not sign with the ring either. No ring is read before assemble has made the canary.
func (s *service) suspectRing(ring string) { s.canary.Suspect(ring) }

// rereadRing reads a ring again. The signing queue calls it after it has discarded signatures. The queue
// also signs with the keys of JWTs for other servers, which are no rings. rereadRing does nothing for
// these keys, because the signer itself reads them again.
func (s *service) rereadRing(ctx context.Context, ring string) error {
	err := s.rings.Refresh(ctx, ring)
	if errors.Is(err, signer.ErrUnknownRing) {
		return nil
	}
	return err
}

// alarms returns the active alarms about rings and about the keys of JWTs for other servers.
func (s *service) alarms() []vaultkeys.Alarm { return append(s.rings.Alarms(), s.profiles.Alarms()...) }

func (s *service) openClients() error {
	c := connect.ClientsConfig(s.cfg)
	c.OnLoad = s.noteClients
	c.Logger = s.logger
	c.Registerer = s.metrics
	registry, err := clients.Open(c)
	if errors.Is(err, fs.ErrNotExist) {
		return connect.MissingClientsFile(err, s.cfg)
	}
	if err != nil {
		return fmt.Errorf("reading the clients: %w", err)
	}
	s.registry = registry
	return nil
}
