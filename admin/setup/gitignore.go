package setup

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"signet/config"
	"signet/internal/gitignore"
)

// CreateCredentialsDir creates dir with a .gitignore that keeps its files out of Git. If dir
// already has files, which may not be credentials, only the named ones are ignored.
func CreateCredentialsDir(dir string, names ...string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
		return cmp.Or(err, gitignore.Add(dir, names...))
	}
	return Files{gitignore.Name: []byte("# Signet's credentials must stay out of Git.\n*\n")}.Write(dir)
}

// hostOnly lists the entries of the configuration directory that stay out of Git: the service's
// environment variables, and its issuance records. The records cannot have a .gitignore of their own,
// because the pattern records/* would match it.
var hostOnly = []string{"environment", "records"}

// CreateRecordsDir creates the directory for issuance records in the configuration directory
// dir, and keeps it out of Git.
func CreateRecordsDir(dir string) error {
	if err := os.MkdirAll(filepath.Join(dir, "records"), 0o700); err != nil {
		return err
	}
	return gitignore.Add(dir, hostOnly...)
}

// IgnoreRecords adds a .gitignore for another host's issuance records to f. The argument is this
// host's configuration directory.
func (f Files) IgnoreRecords(dir string) error { return f.ignore(dir, hostOnly...) }

// IgnoreCredentials adds a .gitignore for each secret in f, which holds the files for a host that
// logs in with auth. The files of auth are ignored even if f lacks them, because a tenant adds them later.
func (f Files) IgnoreCredentials(cfg *config.Config, auth config.Auth) error {
	dir := filepath.Dir(cfg.Path())
	names := []string{secretName(dir, auth.RoleID), secretName(dir, auth.SecretID)}

	redisTLS := cmp.Or(cfg.Redis.TLS, &config.ClientTLS{})
	for _, secret := range []config.Secret{
		cfg.Redis.Password, cfg.Redis.SentinelPassword,
		{File: redisTLS.Key},
		{File: cfg.Vault.TLS.Key},
		{File: cfg.Listen.TLS.Key},
		{File: cfg.Listen.MTLS.TLS.Key},
	} {
		if name := secretName(dir, secret); f[name] != nil {
			names = append(names, name)
		}
	}
	return f.ignore(dir, names...)
}

// ignore adds the lines for the given relative names to f. Each .gitignore starts as a copy of this
// host's, in dir, because unpacking replaces a file that the hosts may share through Git.
func (f Files) ignore(dir string, names ...string) error {
	for _, name := range names {
		if name == "" {
			continue
		}
		file := filepath.Join(filepath.Dir(name), gitignore.Name)
		if f[file] == nil {
			text, err := os.ReadFile(filepath.Join(dir, file)) //nolint:gosec // G304: the path comes from the configuration
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
			f[file] = text
		}
		f[file] = append(f[file], gitignore.Missing(string(f[file]), filepath.Base(name))...)
	}
	return nil
}
