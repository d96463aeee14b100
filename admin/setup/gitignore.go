package setup

import (
	"os"
	"path/filepath"
)

// CreateCredentialsDir creates dir with a .gitignore that keeps its files out of Git, because
// the configuration around it belongs in Git. It leaves a directory that already has files
// unchanged, since they may not be credentials.
func CreateCredentialsDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
		return err
	}
	return Files{gitignoreFile: []byte(ignoreEverything)}.Write(dir)
}

// IgnoreCredentials adds a .gitignore for the credentials in the relative directory dir, unless
// that is the configuration directory itself.
func (f Files) IgnoreCredentials(dir string) {
	if dir != "." {
		f[filepath.Join(dir, gitignoreFile)] = []byte(ignoreEverything)
	}
}

// CreateRecordsDir creates the directory for issuance records in the configuration directory
// dir. Unless dir already has a .gitignore, it writes one that ignores the records. That file
// cannot be among the records, because the pattern records/* would match it.
func CreateRecordsDir(dir string) error {
	if err := os.MkdirAll(filepath.Join(dir, "records"), 0o700); err != nil {
		return err
	}
	if _, err := os.Lstat(filepath.Join(dir, gitignoreFile)); err == nil {
		return nil
	}
	// The pattern has no trailing slash, because the packages make records a symbolic link.
	return Files{gitignoreFile: []byte("# Signet's issuance records\n/records\n")}.Write(dir)
}

const (
	gitignoreFile    = ".gitignore"
	ignoreEverything = "# Signet's credentials must stay out of Git.\n*\n"
)
