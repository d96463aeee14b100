package cli

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
)

// The confirmation word here is the ring name "es".
func TestConfirm(t *testing.T) {
	for input, want := range map[string]error{
		"es\n":     nil,
		" es \n":   nil,
		"es":       nil, // no trailing newline
		"yes\n":    errNotConfirmed,
		"\n":       errNotConfirmed,
		"":         errNotConfirmed,
		"no\nes\n": errNotConfirmed,
	} {
		var out bytes.Buffer
		err := new(PlanOptions).Confirm(t.Context(), strings.NewReader(input), &out, "Do this?", "es")
		if !errors.Is(err, want) {
			t.Errorf("%q: got %v, want %v", input, err, want)
		}
		if want := "Do this? Type es to continue:"; !strings.Contains(out.String(), want) {
			t.Errorf("got prompt %q, want %q", &out, want)
		}
	}
}

// After Ctrl-C, Confirm must fail immediately, even if the confirmation word has already
// been typed.
func TestConfirmCanceled(t *testing.T) {
	pr, pw := io.Pipe()
	defer func() { _ = pw.Close() }()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, in := range []io.Reader{pr, strings.NewReader("yes\n")} {
		if err := new(PlanOptions).Confirm(ctx, in, io.Discard, "Do this?", "yes"); !errors.Is(err, errNotConfirmed) {
			t.Error(err)
		}
	}
}

// /dev/zero stands in for a terminal, because tests might not have a real one.
func TestIsTerminal(t *testing.T) {
	for path, want := range map[string]bool{
		os.DevNull:  false,
		"/dev/zero": false, // a character device
		"/dev/ptmx": true,
		os.Args[0]:  false, // a regular file
	} {
		file, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		if got := IsTerminal(file); got != want {
			t.Errorf("IsTerminal(%s) = %v, want %v", path, got, want)
		}
		_ = file.Close()
	}
	if IsTerminal(strings.NewReader("")) {
		t.Error("IsTerminal(strings.Reader) = true, want false")
	}
}
