package cli

import (
	"errors"
	"fmt"

	"signet/internal/strictyaml"
)

// WithoutLineNumbers strips the line numbers from validation errors. Use it for generated
// YAML, which the user has never seen.
func WithoutLineNumbers(err error) error {
	validationErr, ok := errors.AsType[*strictyaml.Error](err)
	if !ok {
		return err
	}
	errs := make([]error, 0, len(validationErr.Violations))
	for _, v := range validationErr.Violations {
		field := v.Where
		if field == "" { // file-level violation
			field = "the file"
		}
		errs = append(errs, fmt.Errorf("%s: %s; %s", field, v.Problem, v.Remedy))
	}
	return errors.Join(errs...)
}

// ErrFound indicates that a check found problems, and makes [Run] return exit code 3.
// Return it unwrapped if the command has already printed its findings, or wrap it to have
// Run print the error.
var ErrFound = errors.New("violations found")

// errUsage makes [Run] return exit code 2.
var errUsage = errors.New("usage error")

// Usagef returns a usage error.
func Usagef(format string, args ...any) error {
	return fmt.Errorf("%w: %w", errUsage, fmt.Errorf(format, args...))
}

// MarkViolations wraps validation errors in [ErrFound]. Other errors, such as an unreadable
// file, are returned unchanged because they mean that the check could not be completed.
func MarkViolations(err error) error {
	if violations, ok := errors.AsType[*strictyaml.Error](err); ok {
		return fmt.Errorf("%w:\n%w", ErrFound, violations)
	}
	return err
}
