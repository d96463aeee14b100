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
	return openQuietly(connect.ClientsConfig(cfg))
}

// ReadClientsOffHost is like [ReadClients], but accepts entries whose key or CA files may exist
// only on the service's host; see [clients.Config.SkipHostFiles].
func ReadClientsOffHost(cfg *config.Config) (*clients.Registry, error) {
	c := connect.ClientsConfig(cfg)
	c.SkipHostFiles = true
	return openQuietly(c)
}

func openQuietly(c clients.Config) (*clients.Registry, error) {
	c.Logger = slog.New(slog.DiscardHandler)
	return clients.Open(c)
}

// Exists reports whether path names a file or directory. It differs from !IsMissing for a
// name that is too long, as a token often is.
func Exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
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
