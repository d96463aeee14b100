package connect

import (
	"fmt"

	"signet/clients"
	"signet/config"
	"signet/internal/shellword"
)

// ClientsConfig returns what package clients needs of the configuration to read the clients file.
func ClientsConfig(cfg *config.Config) clients.Config {
	c := clients.Config{
		Path:        cfg.Clients.File,
		Issuer:      cfg.Issuer,
		MaxTTLs:     cfg.MaxTTLs(),
		DefaultRing: cfg.Rings[0].Name,
		DefaultTTL:  cfg.Tokens.TTL,
		DefaultIdle: cfg.Refresh.Idle,
		MaxIdle:     cfg.Refresh.MaxIdle,
		MaxGrace:    cfg.Refresh.MaxGrace,
		MaxAbsolute: cfg.Refresh.Absolute,
	}
	for _, j := range cfg.JWTs {
		c.JWTs = append(c.JWTs, j.Name)
	}
	return c
}

// MissingClientsFile adds to the error about a missing clients file the command that makes one.
func MissingClientsFile(err error, cfg *config.Config) error {
	return fmt.Errorf("clients.file: %w; `signet client new --file %s --id ID` makes it", err, shellword.Quote(cfg.Clients.File))
}
