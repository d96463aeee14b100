package records

import (
	"os"
	"path/filepath"
	"strings"
)

// Files returns the files with the records of one replica. path is that of audit.file in signet.yaml, and may itself be
// missing. Beside it are its rotated files, and the file with the records of commands.
func Files(path string) (found []string) {
	dir, name := filepath.Dir(path), filepath.Base(path)
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil
	}
	for _, entry := range entries {
		suffix, ok := strings.CutPrefix(entry.Name(), name)
		// A file of records has the name alone, or with a suffix such as .1, -20261127.gz or .commands.
		isOfRecords := ok && (suffix == "" || suffix[0] == '.' || suffix[0] == '-')
		if !isOfRecords {
			continue
		}
		file := filepath.Join(dir, entry.Name())
		if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() {
			found = append(found, file)
		}
	}
	return found
}
