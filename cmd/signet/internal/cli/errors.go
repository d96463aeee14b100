package cli

import (
	"errors"
	"fmt"

	"signet/internal/strictyaml"
)

// WithoutLineNumbers returns an error with the same violations of a client's entry, but without
// line numbers. The entry is in a text that the user has never seen, so its line numbers would
// confuse.
func WithoutLineNumbers(err error) error {
	bad, ok := errors.AsType[*strictyaml.Error](err)
	if !ok {
		return err
	}
	all := make([]error, 0, len(bad.Violations))
	for _, v := range bad.Violations {
		field := v.Where
		if field == "" { // the violation is about the file as a whole
			field = "the file"
		}
		all = append(all, fmt.Errorf("%s: %s; %s", field, v.Problem, v.Remedy))
	}
	return errors.Join(all...)
}

// ErrFound leads to exitFound. A command returns ErrFound itself if it has printed its findings. If
// a command wraps ErrFound in another error, run prints the text of that error.
var ErrFound = errors.New("violations found")

// errUsage leads to exitUsage. It is wrapped around every error in the command line itself.
var errUsage = errors.New("wrong usage")

// Usagef returns an error in the command line.
func Usagef(format string, args ...any) error {
	return fmt.Errorf("%w: %w", errUsage, fmt.Errorf(format, args...))
}

// MarkViolations wraps an error that lists violations in a file in ErrFound, so that the program ends
// with exitFound: the check was completed, and has found something. It returns all other errors as
// they are. Such an error, for example about a file that cannot be read, means that the check itself
// has failed.
func MarkViolations(err error) error {
	if violations, ok := errors.AsType[*strictyaml.Error](err); ok {
		return fmt.Errorf("%w:\n%w", ErrFound, violations)
	}
	return err
}
