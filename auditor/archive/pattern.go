// Package archive finds the files of a log that is stored by day, while a script may be moving
// and compressing them.
package archive

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/klauspost/compress/gzip"
)

// A Pattern is a glob pattern for the files of one day, with %Y, %m and %d for the date in UTC.
type Pattern string

// Glob returns the glob pattern for the day that contains at.
func (p Pattern) Glob(at time.Time) string {
	at = at.UTC()
	return p.fill(at.Format("2006"), at.Format("01"), at.Format("02"))
}

func (p Pattern) fill(year, month, day string) string {
	return strings.NewReplacer("%Y", year, "%m", month, "%d", day).Replace(string(p))
}

// Day returns the files of the day that contains at.
func (p Pattern) Day(at time.Time) ([]string, error) {
	if err := p.checkDirectories(func(dir Pattern) string { return dir.Glob(at) }); err != nil {
		return nil, err
	}
	files, err := globSettled(filepath.Glob, p.Glob(at))
	return withoutCopies(files), err
}

// withoutCopies omits the compressed files that only repeat another of the files.
func withoutCopies(files []string) []string {
	return slices.DeleteFunc(slices.Clone(files), func(file string) bool {
		original, compressed := strings.CutSuffix(file, ".gz")
		return compressed && slices.Contains(files, original) && isCopy(file, original)
	})
}

// checkDirectories returns an error if a directory with a date, which fill puts in, cannot be read.
// [filepath.Glob] would skip it, and with it perhaps a whole Vault node.
func (p Pattern) checkDirectories(fill func(Pattern) string) (err error) {
	for dir := filepath.Dir(string(p)); err == nil && fill(Pattern(dir)) != dir; dir = filepath.Dir(dir) {
		err = checkReadable(fill(Pattern(dir)))
	}
	return err
}

// CheckUndated returns an error if [Pattern.Day] skips an unreadable directory that has no date.
// The error names all of them, so that an unrelated one cannot mask a Vault node's.
func (p Pattern) CheckUndated() (err error) {
	// Glob lists the parent of the first element with a wildcard, and every directory below it.
	for path := string(p); strings.ContainsAny(path, "*?["); path = filepath.Dir(path) {
		err = JoinErrors(err, checkReadable(filepath.Dir(path)))
	}
	if err != nil {
		return fmt.Errorf("%w; let this user read each such directory, or narrow the pattern", err)
	}
	return nil
}

// JoinErrors is like [errors.Join], but its message has one line.
func JoinErrors(a, b error) error {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	return fmt.Errorf("%w; %w", a, b)
}

// A searchError is a directory that cannot be listed.
type searchError struct {
	dir string
	err error
}

func (e *searchError) Error() string { return "cannot search " + e.dir + ": " + e.err.Error() }

func (e *searchError) Unwrap() error { return e.err }

// Unsearched returns the directories that err reports as unreadable.
func Unsearched(err error) (dirs []string) {
	switch err := err.(type) { //nolint:errorlint // errors.As would find only the first
	case *searchError:
		return []string{err.dir}
	case interface{ Unwrap() error }:
		return Unsearched(err.Unwrap())
	case interface{ Unwrap() []error }:
		for _, joined := range err.Unwrap() {
			dirs = append(dirs, Unsearched(joined)...)
		}
	}
	return dirs
}

// checkReadable returns an error for each directory that matches a glob pattern but cannot be listed.
func checkReadable(directories string) (all error) {
	matches, _ := filepath.Glob(directories) // globSettled reports a bad pattern
	for _, match := range matches {
		// With the dot, a file fails in another way than a directory.
		_, err := os.ReadDir(match + "/.")
		unrelated := errors.Is(err, syscall.ENOTDIR) || filepath.Base(match) == "lost+found"
		moved := errors.Is(err, os.ErrNotExist) && !isUnmounted(match)
		if err != nil && !moved && !unrelated {
			all = JoinErrors(all, &searchError{dir: match, err: errors.Unwrap(err)})
		}
	}
	return all
}

// isUnmounted reports whether a dangling link leads into an empty directory, as a mount point is
// without its volume. The target of any other was moved or deleted, as old logs are.
func isUnmounted(link string) bool {
	if _, err := os.Readlink(link); err != nil {
		return false
	}

	var missing *os.PathError // names the first element that does not exist
	if _, err := filepath.EvalSymlinks(link); !errors.As(err, &missing) {
		return false
	}
	entries, err := os.ReadDir(filepath.Dir(missing.Path))
	return err == nil && len(entries) == 0
}

// globSettled lists files until two listings agree, because one can miss a directory that moves.
func globSettled(glob func(string) ([]string, error), pattern string) (files []string, err error) {
	for try := range 5 {
		previous := files
		files, err = glob(pattern)
		if err != nil || (try > 0 && slices.Equal(files, previous)) {
			break
		}
	}
	return files, err
}

// isCopy reports whether a compressed file holds nothing but the start of the original, as while
// gzip is writing it. The names alone do not show that, because a late line creates the original
// again.
func isCopy(compressed, original string) bool {
	plain, err := os.Open(original) //nolint:gosec // G304: the configuration names the files
	if err != nil {
		return true // reading the original fails too
	}
	defer plain.Close()           //nolint:errcheck // read-only
	f, err := os.Open(compressed) //nolint:gosec // G304: as above
	if err != nil {
		// gzip keeps its output private until it has finished, and then backdates it.
		return errors.Is(err, os.ErrPermission) && isBeingWritten(compressed)
	}
	defer f.Close() //nolint:errcheck // read-only

	got, want := make([]byte, 64<<10), make([]byte, 64<<10)
	unpacked, err := gzip.NewReader(f)
	for err == nil {
		var n int
		n, err = unpacked.Read(got)
		if m, _ := io.ReadFull(plain, want[:n]); !bytes.Equal(got[:n], want[:m]) {
			return false
		}
	}
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

func isBeingWritten(path string) bool {
	info, err := os.Stat(path)
	return err == nil && time.Since(info.ModTime()).Abs() < time.Minute
}
