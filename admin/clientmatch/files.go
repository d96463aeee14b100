package clientmatch

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"signet/clients"
	"signet/internal/humanize"
)

// Files returns dir if it is not a directory, or else the files in it and its subdirectories. It
// leaves out only hidden files, Markdown and lists of owners, so that a test with a mistyped extension
// still runs.
func Files(dir string) (paths []string, err error) {
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		return []string{dir}, nil //nolint:nilerr // reading the file reports the error
	}

	err = fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		hidden := name != "." && strings.HasPrefix(filepath.Base(name), ".")
		switch {
		case err != nil:
			return fmt.Errorf("listing %s: %w", dir, err)
		case hidden && entry.IsDir():
			return fs.SkipDir
		case hidden || entry.IsDir() || isAboutTests(entry.Name()):
		case len(paths) == clients.MaxFiles:
			return fmt.Errorf("%s has more than %s files; check that it is the directory of tests", dir, humanize.Thousands(clients.MaxFiles))
		default:
			paths = append(paths, filepath.Join(dir, name))
		}
		return nil
	})
	if err == nil && len(paths) == 0 {
		err = fmt.Errorf("%s contains no tests", dir)
	}
	return paths, err
}

func isAboutTests(name string) bool {
	return filepath.Ext(name) == ".md" || name == "OWNERS" || name == "CODEOWNERS"
}
