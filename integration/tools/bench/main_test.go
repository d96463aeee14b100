package main

import (
	"bytes"
	"context"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	"signet/testutil"
)

// Invalid arguments are rejected before anything is started.
func TestInvalidArguments(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{ // want is a substring of the error
		"rounds 5":       `unexpected argument "rounds"`,
		"-rounds 0":      "-rounds must be at least 1",
		"-duration 9ms":  "-duration at least 100ms",
		"-connections 0": "numbers from 1 to 2000",
		"-only keys":     "-only must be tokens, algorithms",
		"-audit-mb 0":    "-audit-mb must be at least 1",
		"-sample 59s":    "-sample must be at least 1m",
		"-sessions 999":  "-sessions at least 1000",
		"-bogus":         "not defined: -bogus",
		"-json /none/x":  "open /none/x",
	} {
		var out bytes.Buffer
		err := run(t.Context(), strings.Fields(args), &out, io.Discard)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want %q", args, err, want)
		}
		if out.Len() > 0 {
			t.Errorf("%s: got output %q, want none", args, out.String())
		}
	}
}

func TestHelp(t *testing.T) {
	t.Parallel()
	for _, flag := range []string{"-h", "-bogus"} {
		var out, progress bytes.Buffer
		err := run(t.Context(), []string{flag}, &out, &progress)
		if (err == nil) != (flag == "-h") || out.Len() > 0 {
			t.Errorf("%s: got error %v and output %q; want no output, and an error only for an unknown flag", flag, err, out.String())
		}
		for _, want := range []string{"Usage", "make bench", "-connections"} {
			if !strings.Contains(progress.String(), want) {
				t.Errorf("%s: help does not contain %q:\n%s", flag, want, progress.String())
			}
		}
	}
}

// The -quick flag changes the defaults of other flags, but does not override flags that
// were set explicitly.
func TestQuick(t *testing.T) {
	t.Parallel()
	want := options{
		sessions: 10_000, auditMB: 100, sample: 6 * time.Minute,
		tokens: tokenConfig{levels: []int{1, 128, 512}, rounds: 7, duration: time.Second, quick: true},
	}
	for _, quick := range []string{"-quick", "--quick", "-quick=true", "--quick=1"} {
		o, err := parseOptions([]string{"-rounds", "7", quick}, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(o, want) {
			t.Errorf("%s: got %+v\nwant %+v", quick, o, want)
		}
	}
}

// A failed run must not overwrite the results that an earlier run wrote to the -json file.
func TestFailedRunKeepsResults(t *testing.T) {
	t.Parallel()
	path := testutil.TempFile(t, "bench.json", "previous results")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := run(ctx, []string{"-only", "audit", "-audit-mb", "1", "-json", path}, io.Discard, io.Discard); err == nil {
		t.Error("run succeeded with a canceled context, want an error")
	}
	if got := testutil.ReadFile(t, path); string(got) != "previous results" {
		t.Errorf("got %q, want the file unchanged", got)
	}
}
