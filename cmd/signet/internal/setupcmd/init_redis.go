package setupcmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/spf13/cobra"

	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/redis/redisconn"
	"signet/server/connect"
	"signet/vaultkeys"
	"signet/vaultkeys/transit"
)

// checkRedis returns an error if another deployment uses cfg's keys in Redis, or if Redis rejects the
// password of a new signet.yaml. It runs before that file is written, because a second attempt would
// keep the file and reject the corrected settings. checkResult reports any other Redis problems.
func (o *initOptions) checkRedis(cmd *cobra.Command, cfg *config.Config, isNew bool) error {
	r := cfg.Redis
	if isNew { // the password and the TLS files have not been copied yet
		r.Password = config.Secret{}
		if o.RedisPassword != "" {
			r.Password = config.Secret{Env: "REDIS_PASSWORD"}
		}
		if r.TLS != nil {
			r.TLS = &config.ClientTLS{CACert: o.RedisCA, Cert: o.RedisCert, Key: o.RedisKey}
		}
	}

	logger := slog.New(slog.DiscardHandler)
	client, err := connect.CommandRedis(r, logger)
	if err != nil {
		return nil // checkResult reports this error
	}
	defer client.Close() //nolint:errcheck // nothing was written

	ctx, cancel := context.WithTimeout(cmd.Context(), cli.CheckTimeout)
	defer cancel()
	switch err := client.Ping(ctx).Err(); {
	case isNew && redisconn.IsAuthError(err):
		return o.explainPassword(r.Addresses[0], err)
	case err != nil:
		return nil
	}

	// If this command cannot tell, the replica decides when it starts.
	known := true
	foreign, _ := connect.SharedState(cfg, client, logger).Replicas.Foreign(ctx, cfg.Issuer, func() (kids []string) {
		kids, known = o.readKIDs(cmd, cfg)
		return kids
	})
	if len(foreign) == 0 || (!known && !isNew) {
		return nil
	}
	return fmt.Errorf("another deployment, with the issuer %.200q, already uses the name %s in the Redis at %s, and sharing it would let either log out the other's users; "+
		"nothing was changed: give this deployment its own name, with --name NAME and a new --dir, or its own Redis", foreign[0].Issuer, cfg.Name, r.Addresses[0])
}

func (o *initOptions) explainPassword(address string, err error) error {
	if o.RedisPassword == "" {
		return fmt.Errorf("redis at %s requires a password; nothing was written: set REDIS_PASSWORD and try again (`sudo -E` preserves the variable)", address)
	}
	return fmt.Errorf("redis at %s rejected REDIS_PASSWORD; nothing was written: correct the password, or set the user with --redis USER@HOST:PORT; "+
		"if this is a Sentinel, name the primary instead, and set redis.addresses and redis.master_name afterward: %w", address, err)
}

// readKIDs returns the kids that cfg's rings have in Vault, and reports whether those are all. Only a
// replica may derive an HS256 ring's.
func (o *initOptions) readKIDs(cmd *cobra.Command, cfg *config.Config) (kids []string, complete bool) {
	if o.ticket { // which does not contact Vault
		return nil, false
	}
	login := cli.AsOperatorAt(cmd, cfg, cfg.Vault)
	if login.Connect(cmd.Context(), 0) != nil {
		return nil, false
	}

	complete = true
	for _, ring := range cfg.Rings {
		read, err := vaultkeys.ReadRing(cmd.Context(), login.Conn, transit.Paths{Mount: cfg.Vault.TransitMount}, &ring, time.Now)
		switch {
		case errors.Is(err, transit.ErrMisconfigured): // as when the key has yet to be created
		case err != nil || ring.Algorithm.Symmetric():
			complete = false
		default:
			for _, version := range read.ListedVersions {
				kids = append(kids, version.KID)
			}
		}
	}
	return kids, complete
}
