package cli

import (
	"log/slog"
	"os"

	"signet/clients"
	"signet/config"
	"signet/server/connect"
)

// ReadClients loads the client registry once, with logging disabled.
func ReadClients(cfg *config.Config) (*clients.Registry, error) {
	c := connect.ClientsConfig(cfg)
	c.Logger = slog.New(slog.DiscardHandler)
	return clients.Open(c)
}

// IsSameFile reports whether both paths name the same existing file.
func IsSameFile(a, b string) bool {
	first, err := os.Stat(a)
	if err != nil {
		return false
	}
	second, err := os.Stat(b)
	return err == nil && os.SameFile(first, second)
}
