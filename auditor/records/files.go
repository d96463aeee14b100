package records

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"signet/auditor/logscan"
)

// Files returns the record files of one replica, given the path in its audit.file setting.
// The result includes the file at that path if it exists, any rotated files, and the file
// that CLI commands write their records to.
func Files(path string) (found []string) {
	dir := filepath.Dir(path)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil
	}
	for _, entry := range entries {
		if file := filepath.Join(dir, entry.Name()); matchesName(path, file) && isRegular(file) {
			found = append(found, file)
		}
	}
	return found
}

// IsFileOf reports whether path names one of the record files that [Files] would return for
// auditFile. The file at path does not have to exist yet.
func IsFileOf(auditFile, path string) bool {
	if auditFile == "" || !matchesName(auditFile, path) {
		return false
	}
	a, errA := os.Stat(filepath.Dir(auditFile))
	b, errB := os.Stat(filepath.Dir(path))
	return errA == nil && errB == nil && os.SameFile(a, b)
}

// matchesName reports whether path has the same base name as auditFile, optionally followed
// by a suffix such as .1, -20261127.gz or .commands.
func matchesName(auditFile, path string) bool {
	suffix, ok := strings.CutPrefix(filepath.Base(path), filepath.Base(auditFile))
	return ok && (suffix == "" || suffix[0] == '.' || suffix[0] == '-')
}

func isRegular(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// FoundIn reports whether path is a regular file that contains an issuance record.
func FoundIn(ctx context.Context, path string) bool {
	if path == logscan.Stdin || !isRegular(path) {
		return false
	}
	errFound := errors.New("found a record")
	_, err := Read(ctx, logscan.Source{Paths: []string{path}}, nil, func(*Record) error { return errFound })
	return errors.Is(err, errFound)
}
