package setup

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"signet/config"
	"signet/signer"
	"signet/vaultkeys/lifecycle"
)

// Agrees reports whether cfg already has the value that o has for the given flag of `signet init`.
// It returns false for an invalid value.
func (o *Options) Agrees(cfg *config.Config, flag string) bool {
	redisTLS := cmp.Or(cfg.Redis.TLS, &config.ClientTLS{})
	switch flag {
	case "name":
		return o.Name == cfg.Name
	case "issuer":
		return o.Issuer == cfg.Issuer
	case "vault":
		return strings.TrimRight(o.Vault, "/") == strings.TrimRight(cfg.Vault.Address, "/")
	case "redis":
		r, err := parseRedisURL(o.Redis)
		sameScheme := r.scheme == "" || (r.scheme == "rediss") == (cfg.Redis.TLS != nil)
		return err == nil && sameScheme && r.user == cfg.Redis.Username && slices.Contains(cfg.Redis.Addresses, r.address)
	case "redis-ca":
		return sameContent(o.RedisCA, redisTLS.CACert)
	case "redis-cert":
		return sameContent(o.RedisCert, redisTLS.Cert)
	case "redis-key":
		return sameContent(o.RedisKey, redisTLS.Key)
	case "algorithm":
		algorithm, err := signer.ParseAlgorithm(o.Algorithm)
		return err == nil && slices.ContainsFunc(cfg.Rings, func(r lifecycle.RingConfig) bool { return r.Algorithm == algorithm })
	case "rsa-bits":
		return slices.ContainsFunc(cfg.Rings, func(r lifecycle.RingConfig) bool { return r.Algorithm.RSA() && strconv.Itoa(r.RSABits) == o.RSABits })
	}
	return false
}
