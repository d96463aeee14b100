// Package acceptfile parses the file of accepted findings, and adds acceptances to it.
package acceptfile

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"signet/auditor/reconcile"
	"signet/internal/humanize"
	"signet/internal/regularfile"
	"signet/internal/textfile"
)

// These limits leave room for twice as many IDs as the auditor keeps for a kind of finding. Memory
// use depends more on the number of lines and cells than on their size.
const (
	MaxSize  = 16 << 20
	maxLines = 200_000
	maxCells = 1_000_000
)

// Validate returns an error if text is not UTF-8, which [Append] writes, or exceeds a limit.
func Validate(text []byte) error {
	lines := bytes.Count(text, []byte("\n")) + bytes.Count(text, []byte("\r")) - bytes.Count(text, []byte("\r\n"))
	cells := lines
	for _, separator := range []byte(cellSeparators) {
		cells += bytes.Count(text, []byte{separator})
	}
	if len(text) > MaxSize || lines > maxLines || cells > maxCells {
		return errTooLarge
	}
	return textfile.Validate(text)
}

var errTooLarge = fmt.Errorf("the limit is %d MiB, %s lines and %s cells; %s",
	MaxSize>>20, humanize.Thousands(maxLines), humanize.Thousands(maxCells), FullRemedy)

// FullRemedy is the advice for an accept file that exceeds a limit.
const FullRemedy = "if this is the accept file, keep a copy, and then delete the lines about its oldest closed days; " +
	"those days stay closed, but to reconcile or report on them again, pass the copy with --accept"

var formula = regexp.MustCompile(`(^|[,;])[\pZ"]*[-=+@]`)

// HasFormula reports whether a spreadsheet would run a part of text. Quoting does not prevent
// that, because the spreadsheet may expect either separator.
func HasFormula(text string) bool { return formula.MatchString(text) }

// Append accepts all of scopes or none, and creates the file if necessary. If it cannot write, the
// error ends with the lines to add.
func Append(path string, scopes []reconcile.Scope, a reconcile.Acceptance) error {
	// Without the lock, undoing a failed write could remove someone else's lines.
	dir, lockErr := os.Open(filepath.Dir(path))
	if lockErr == nil {
		defer dir.Close() //nolint:errcheck // read-only
		lockErr = syscall.Flock(int(dir.Fd()), syscall.LOCK_EX)
	}

	text, err := regularfile.Read(path, MaxSize)
	missing := errors.Is(err, os.ErrNotExist)
	if err != nil && !missing {
		return err
	}

	a.By, a.Reason = strings.TrimSpace(a.By), strings.Join(strings.Fields(a.Reason), " ")
	lines := format(scopes, a)
	switch encodingErr := textfile.Validate(text); {
	case errors.Is(Validate(append(text, lines...)), errTooLarge):
		return fmt.Errorf("%s would be too large: %w", path, errTooLarge)
	case encodingErr != nil:
		return fmt.Errorf("%s: %w", path, encodingErr)
	case textfile.Validate([]byte(lines)) != nil:
		return errors.New("the name, the reason or an ID is not valid UTF-8: set your terminal's encoding to UTF-8")
	case !addsOnly(string(text), lines, scopes, a) || slices.ContainsFunc(scopes, func(s reconcile.Scope) bool { return HasFormula(s.ID) }):
		return fmt.Errorf("the new lines would be misread: put no ID or comment in the name or the reason, close any open quote in %s, and use the day's ID instead of one that resembles a formula", path)
	}

	if err = lockErr; err == nil {
		err = write(path, lines, missing, int64(len(text)))
	}
	if err != nil {
		return writeError{err, path, strings.TrimSuffix(lines, "\n")}
	}
	return nil
}

// A writeError ends with the lines that could not be written.
type writeError struct {
	err         error
	path, lines string
}

func (e writeError) Error() string {
	return fmt.Sprintf("%v; add these lines to %s or its source yourself:\n%s", e.err, e.path, e.lines)
}

func (e writeError) Unwrap() error { return e.err }

// Data returns the lines, so that they are printed as they are. Indented, they would be misread.
func (e writeError) Data() string { return e.lines }

// format returns the lines that accept scopes. They start with a newline, which the file may lack.
func format(scopes []reconcile.Scope, a reconcile.Acceptance) string {
	quote := func(cell string) string { return `"` + strings.ReplaceAll(cell, `"`, `""`) + `"` }
	lines := []string{"", "# accepted by " + a.By}
	for _, s := range scopes {
		line := quote(s.ID) + "," + quote(a.Reason)
		if s.Kind != "" {
			line += "," + quote(string(s.Kind)+"@"+s.Date)
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n") + "\n"
}

// addsOnly reports whether appending lines to text accepts scopes, and changes nothing else.
func addsOnly(text, lines string, scopes []reconcile.Scope, a reconcile.Acceptance) bool {
	want, got := Parse(text), Parse(text+lines)
	for _, s := range scopes {
		want.Accepted[s] = a
	}
	return maps.Equal(got.Accepted, want.Accepted) && slices.Equal(got.Problems, want.Problems)
}

// write appends lines to a file of the given size, or creates it. If that fails, as on a full
// disk, write restores the earlier state.
func write(path, lines string, create bool, size int64) error {
	flags := os.O_WRONLY | os.O_APPEND
	if create {
		flags |= os.O_CREATE | os.O_EXCL
	}
	f, err := os.OpenFile(path, flags, 0o644) //nolint:gosec // G302: the job must read it even if root creates it
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // Sync reports a failed write

	if create {
		_ = f.Chmod(0o644) // despite the umask; some file systems have no modes
		regularfile.CopyOwner(path, filepath.Dir(path))
	}

	if _, err = f.WriteString(lines); err == nil {
		err = f.Sync()
	}
	switch {
	case err == nil:
		return nil
	case create:
		return errors.Join(err, os.Remove(path))
	}
	return errors.Join(err, f.Truncate(size))
}
