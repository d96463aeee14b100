package cli

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"

	"signet/clients"
	"signet/config"
	"signet/internal/regularfile"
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

// OutputPath returns the file to pass to [regularfile.Rewrite] for an --out flag, which is the
// target if path is a symbolic link.
func OutputPath(path string) (string, error) {
	// Stat also fails for a link that the kernel forbids following, such as another user's in /tmp.
	info, err := os.Stat(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	if err == nil && !info.Mode().IsRegular() { // /dev/stdout may lead to a pipe, which has no path
		return path, nil
	}
	return regularfile.FollowLinks(path), nil
}
