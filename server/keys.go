package server

import (
	"context"
	"errors"
	"strings"
	"time"

	"signet/internal/redisstate"
	"signet/internal/tlsutil"
	"signet/internal/waiting"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// runRings reads the rings until ctx ends. The replica can sign after the first read.
func (s *service) runRings(ctx context.Context) error {
	s.reportMaxTTLs(ctx)
	readRings := func(ctx context.Context) error {
		err := s.rings.Load(ctx)
		// The list of revoked kids is in Redis. If Load fails because of the list, the replica must
		// say that it waits for Redis, and not for Vault.
		s.awaitsRedis.Store(errors.Is(err, vaultkeys.ErrRevokedUnavailable))
		return err
	}
	if err := s.load(ctx, "key rings", readRings); err != nil {
		return err
	}
	s.logger.InfoContext(ctx, "key rings read")
	s.work.Spawn(ctx, "canary", s.canary.Run)
	return s.rings.Run(ctx)
}

// reportMaxTTLs writes this replica's max_ttl of each ring into Redis: once before it returns, and
// then in the background at every refresh interval. From these reports, keepers know how long this
// replica's tokens may live. So they do not retire a key version too early.
//
// reportMaxTTLs also returns if the first try failed. The replica signs nothing before that try, and must
// not wait for a Redis that does not answer.
func (s *service) reportMaxTTLs(ctx context.Context) {
	outage := waiting.Outage{
		FailureMessage:  "keepers cannot be told this replica's max_ttl; what was told before counts for 12h",
		RecoveryMessage: "keepers are told this replica's max_ttl again",
	}
	report := func(ctx context.Context) {
		outage.LogChange(ctx, s.logger, s.shared.MaxTTLs.ReportAll(ctx, s.cfg.MaxTTLs()))
	}
	report(ctx)
	s.work.Spawn(ctx, "max_ttl reports", func(ctx context.Context) error {
		for waiting.Sleep(ctx, waiting.Jitter(s.cfg.Keys.RefreshInterval)) {
			report(ctx)
		}
		return nil
	})
}

// runMACKeys reads the key behind refresh tokens until ctx ends.
func (s *service) runMACKeys(ctx context.Context) error {
	if err := s.load(ctx, "refresh token key", s.macKeys.Load); err != nil {
		return err
	}
	return s.macKeys.Run(ctx)
}

// load calls read until it succeeds, with longer and longer pauses. what names the thing that is
// read, for the log. load returns an error only if ctx ends, or if a key in Vault does not fit the
// configuration: then an operator must change one of them and restart the replica.
func (s *service) load(ctx context.Context, what string, read func(context.Context) error) error {
	const longestPause = 2 * time.Second
	pause := 100 * time.Millisecond
	outage := waiting.Outage{FailureMessage: "not read yet, trying again"} // the caller logs or shows the end
	for {
		err := read(ctx)
		if err == nil || errors.Is(err, transit.ErrMisconfigured) || ctx.Err() != nil {
			return err
		}
		s.notRead.Store(&err)
		remedy := s.loadRemedy(err)
		outage.LogCause(s.logger.With("what", what, "remedy", remedy), err, remedy)
		if !waiting.Sleep(ctx, pause) {
			return ctx.Err()
		}
		pause = min(2*pause, longestPause)
	}
}

// loadRemedy says what an operator can do about an error of load.
func (s *service) loadRemedy(err error) string {
	switch {
	case strings.Contains(err.Error(), "failed to verify certificate"): // crypto/tls says so; its error type is lost on the way
		return tlsutil.Remedy(err, "trust the server's certificate: put its authority into vault.ca_cert or redis.tls.ca_cert, which are read again for each connection")
	case redisstate.IsAccessDenied(err):
		return redisstate.AccessDeniedRemedy
	case errors.Is(err, vaultapi.ErrPermissionDenied):
		return "signet vault init: the policy of this login does not cover a key of the configuration"
	case errors.Is(err, vaultapi.ErrSealed):
		return "unseal Vault, and it goes on"
	case errors.Is(err, vaultapi.ErrLoginRejected):
		return "signet vault check says what is wrong with this login"
	case errors.Is(err, vaultkeys.ErrRevokedUnavailable):
		return "it goes on once Redis answers; if Redis is running, redis.addresses may be wrong"
	}
	return "it goes on once Vault answers; if Vault is running, vault.address may be wrong: " + s.cfg.Vault.Address
}

// awaitedServer returns "" once the keys have been read for the first time since the start. Until
// then the replica refuses requests that need keys, and awaitedServer returns the server for which it
// waits: "Vault" or "Redis".
func (s *service) awaitedServer() string {
	if s.rings.Ready() && s.macKeys.Ready() {
		return ""
	}
	if s.awaitsRedis.Load() {
		return "Redis"
	}
	return "Vault"
}

// whyNotRead returns why the last failed try to read keys at start has failed; nil if none has.
func (s *service) whyNotRead() error {
	if err := s.notRead.Load(); err != nil {
		return *err
	}
	return nil
}

// awaitKeys waits until the keys have been read, so that the first callers get no 503. They wait in the kernel's queue
// meanwhile. It waits for a second at most: without Vault, a replica serves what it can.
func (s *service) awaitKeys(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for s.awaitedServer() != "" {
		if !waiting.Sleep(ctx, 5*time.Millisecond) {
			return
		}
	}
}

// keySet returns the JWK set to publish. Until the rings have been read, this is the set in the
// file of the key cache.
func (s *service) keySet() vaultkeys.KeySet {
	if set := s.rings.JWKS(); set.Loaded {
		return set
	}
	return s.cache.KeySet()
}
