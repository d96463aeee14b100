// Package connect turns signet.yaml into the connections and settings that commands and replicas share, so that
// a command sees Vault, Redis and the clients as a replica does.
package connect

import (
	"fmt"
	"log/slog"

	"signet/config"
	"signet/internal/jws"
	"signet/internal/redisstate"
	"signet/refresh"
	"signet/vaultkeys"
)

// Redis prepares the connection to Redis. It sends nothing yet. The client library then writes
// its log to logger, for all connections of this process.
func Redis(r config.Redis, logger *slog.Logger) (redisstate.Client, error) {
	redisstate.LogTo(logger)
	c, err := redisConfig(r)
	if err != nil {
		return nil, err
	}
	client, err := redisstate.Open(c)
	if err != nil {
		return nil, fmt.Errorf("preparing the connection to redis: %w", err)
	}
	return client, nil
}

// SharedState returns access to what all replicas and keepers of a deployment share in Redis,
// except sessions: revoked kids, counters and reports.
func SharedState(cfg *config.Config, client redisstate.Client, logger *slog.Logger) *redisstate.State {
	return redisstate.New(redisstate.StateConfig{
		Redis: client, Prefix: cfg.Name.RedisPrefix(), ReplicasAck: cfg.Refresh.ReplicasAck, Logger: logger,
	})
}

// KeyRingState returns those parts of the shared state that keepers and `signet keys` need to
// rotate and retire the versions of key rings.
func KeyRingState(s *redisstate.State) vaultkeys.Shared {
	return vaultkeys.Shared{
		KIDs:          s.KIDs,          // the noted kids of key versions
		Deactivations: s.Deactivations, // when min_encryption_version was raised: older versions stopped signing
		FirstSeen:     s.FirstSeen,     // times that Vault does not report, such as those of HS256 versions
		MaxTTLs:       s.MaxTTLs,       // how long the tokens of each replica may live
		Retirements:   s.Retirements,   // the highest min_decryption_version that each ring has had
	}
}

// redisConfig turns the section redis of signet.yaml into the configuration of a connection. It
// reads the passwords.
func redisConfig(r config.Redis) (c redisstate.Config, err error) {
	c = redisstate.Config{
		Addresses:        r.Addresses,
		MasterName:       r.MasterName,
		Cluster:          r.Cluster,
		Username:         r.Username,
		SentinelUsername: r.SentinelUsername,
		Timeout:          r.Timeout,
		TLS:              (*redisstate.TLS)(r.TLS),
	}
	if !r.Password.IsZero() {
		c.Password, err = r.Password.Read()
		if err != nil {
			return c, fmt.Errorf("reading redis.password: %w", err)
		}
		c.ReadPassword = r.Password.Read // for later connections, so that a changed password needs no restart
	}
	if !r.SentinelPassword.IsZero() {
		c.SentinelPassword, err = r.SentinelPassword.Read()
		if err != nil {
			return c, fmt.Errorf("reading redis.sentinel_password: %w", err)
		}
	}
	return c, nil
}

// RedisCheck returns what a deployment requires of its Redis.
func RedisCheck(cfg *config.Config) redisstate.CheckConfig {
	c := redisstate.CheckConfig{ClockSkew: cfg.Keys.ClockSkew, ReplicasAck: cfg.Refresh.ReplicasAck, Addresses: cfg.Redis.Addresses}
	if cfg.Redis.MasterName != "" {
		c.Sentinels = func() (redisstate.Config, error) { return redisConfig(cfg.Redis) }
	}
	return c
}

// SessionsConfig configures a store of sessions that can list and revoke them. To issue refresh
// tokens, the store also needs Keys.
//
// A tombstone is the entry in Redis that takes the place of a revoked session. It must last as long
// as a replica may accept an access token of the session.
func SessionsConfig(cfg *config.Config, client redisstate.Client, logger *slog.Logger) refresh.Config {
	return refresh.Config{
		Redis:               client,
		Prefix:              cfg.Name.RedisPrefix(),
		Timeout:             cfg.Redis.Timeout,
		Grace:               cfg.Refresh.Grace,
		Idle:                cfg.Refresh.Idle,
		Absolute:            cfg.Refresh.Absolute,
		ClockSkew:           cfg.Keys.ClockSkew,
		ReplicasAck:         cfg.Refresh.ReplicasAck,
		TombstoneTTL:        cfg.LongestTTL() + jws.RetentionAfterExpiry(cfg.Keys.ClockSkew),
		AcceptRollbackUntil: cfg.Refresh.AcceptRollbackUntil,
		Logger:              logger,
	}
}
