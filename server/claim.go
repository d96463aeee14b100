package server

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"signet/internal/wait"
	"signet/redis/redisstate"
	"signet/vaultkeys"
)

const foreignRedis = "another deployment uses this Redis with the same name"

// A redisClaim keeps a starting replica from writing to another deployment's Redis keys, where its
// revocations would log out that deployment's users.
type redisClaim struct {
	refused atomic.Bool // another deployment has reported recently
	granted atomic.Bool // the replica may write to Redis
}

// await returns true once the claim is granted, or false if ctx is done first. The function foreign
// is as [redisstate.Replicas.Foreign].
//
// If the first read fails, the claim is granted, because signing must not depend on Redis.
func (c *redisClaim) await(ctx context.Context, foreign func() ([]redisstate.Report, error), logger *slog.Logger) bool {
	// The refusal outlasts the reports. Otherwise, this replica would take over while the other
	// deployment or Redis restarts, and that deployment would be refused in turn.
	var until time.Time
	for {
		reports, err := foreign()
		if ctx.Err() != nil {
			return false
		}

		for _, r := range reports {
			if expiry := time.Now().Add(redisstate.ReportTTL - r.Age); expiry.After(until) {
				until = expiry
			}
		}
		if err != nil && c.refused.Load() {
			until = time.Now().Add(redisstate.ReportTTL)
		}

		if len(reports) == 0 && !time.Now().Before(until) {
			c.refused.Store(false)
			c.granted.Store(true)
			return true
		}
		if len(reports) > 0 && !c.refused.Swap(true) {
			logger.ErrorContext(ctx, foreignRedis+"; staying unready until it has not reported for a minute",
				"other_issuer", reports[0].Issuer, "other_replica", reports[0].Name,
				"remedy", "stop this replica, and give its deployment another name or another Redis")
		}
		if !wait.Sleep(ctx, redisstate.ReportRound) {
			return false
		}
	}
}

// guard responds with a 503 until the claim is granted, because a logout writes to Redis even if no
// key has been loaded.
func (c *redisClaim) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c.granted.Load() {
			next.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = w.Write([]byte(`{"error":"temporarily_unavailable","error_description":"this replica is not ready"}`))
	})
}

// claimRedis starts the tasks that use Redis, once no other deployment does.
func (s *service) claimRedis(ctx context.Context) error {
	// Unlike s.rings, these rings exchange no revoked kids with Redis.
	rings := vaultkeys.NewRings(vaultkeys.RingsConfig{
		Vault:           s.vault,
		Mount:           s.cfg.Vault.TransitMount,
		Rings:           s.cfg.Rings,
		RefreshInterval: s.cfg.Keys.RefreshInterval,
		JWKSMaxAge:      s.cfg.Keys.JWKSMaxAge,
		ClockSkew:       s.cfg.Keys.ClockSkew,
		Emit:            s.journal.Emit,
		Logger:          slog.New(slog.DiscardHandler),
	})

	loading, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	ownKIDs := func() (kids []string) {
		if err := s.load(loading, "key rings", rings.Load); err != nil {
			stop(err)
		}
		for _, ring := range rings.Status() {
			for _, version := range ring.Versions {
				kids = append(kids, version.KID)
			}
		}
		return slices.DeleteFunc(kids, func(kid string) bool { return kid == "" })
	}

	foreign := func() ([]redisstate.Report, error) { return s.shared.Replicas.Foreign(loading, s.cfg.Issuer, ownKIDs) }
	if !s.claim.await(loading, foreign, s.logger) {
		return context.Cause(loading)
	}
	s.spawnRedisUsers(ctx)
	return nil
}
