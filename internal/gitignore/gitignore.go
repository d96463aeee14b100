// Package gitignore keeps credentials out of Git, because the configuration around them belongs
// in Git.
package gitignore

import (
	"errors"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
)

// Name is the name of the file that Git reads in each directory.
const Name = ".gitignore"

// special matches the characters that mean something in a pattern.
var special = regexp.MustCompile(`[\\*?\[ ]`)

// Missing returns what to append to text, the contents of a .gitignore, so that it ignores the
// named entries of its directory.
func Missing(text string, names ...string) string {
	var lines []string
	for line := range strings.SplitSeq(strings.ReplaceAll(text, "\r", ""), "\n") {
		lines = append(lines, line)
		if strings.HasPrefix(line, "!") { // an exception may undo any line before it
			lines = nil
		}
	}

	var missing strings.Builder
	for _, name := range names {
		// The pattern has no trailing slash, so that it also matches a link to a directory.
		pattern := "/" + special.ReplaceAllString(name, `\$0`)
		if !slices.Contains(lines, pattern) && !slices.Contains(lines, "*") {
			missing.WriteString(pattern + "\n")
			lines = append(lines, pattern)
		}
	}
	if missing.Len() > 0 && text != "" && !strings.HasSuffix(text, "\n") {
		return "\n" + missing.String()
	}
	return missing.String()
}

// Add makes Git ignore the named entries of dir. It follows no link out of dir, because root may
// be writing to the service's directory.
func Add(dir string, names ...string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // only a directory handle

	text, err := root.ReadFile(Name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	missing := Missing(string(text), names...)
	if missing == "" {
		return nil
	}

	f, err := root.OpenFile(Name, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(missing)
	return errors.Join(err, f.Close())
}

// InWorkTree reports whether dir is in a Git working tree.
func InWorkTree(dir string) bool {
	// Unlike filepath.Dir, ".." leads to the parent that Git sees, even from a link.
	for {
		if _, err := os.Lstat(dir + "/.git"); err == nil {
			return true
		}
		info, err := os.Stat(dir)
		dir += "/.."
		parent, parentErr := os.Stat(dir)
		if err != nil || parentErr != nil || os.SameFile(info, parent) {
			return false
		}
	}
}
