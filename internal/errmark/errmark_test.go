package errmark_test

import (
	"errors"
	"testing"

	"signet/internal/errmark"
)

func TestWith(t *testing.T) {
	cause, sentinel := errors.New("cause"), errors.New("sentinel")
	err := errmark.With(cause, sentinel)
	if got, want := err.Error(), cause.Error(); got != want {
		t.Errorf("Error() = %q, want %q", got, want)
	}
	for _, target := range []error{cause, sentinel} {
		if !errors.Is(err, target) {
			t.Errorf("the error does not wrap %q", target)
		}
	}
}
