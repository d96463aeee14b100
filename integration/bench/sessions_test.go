package main

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"signet/testutil/redistest"
)

// TestLongSessions runs the benchmark's section "sessions" with a real Redis. Only the figures for the
// memory of one session have targets. This memory does not depend on the machine, so each target must be
// met. The times of the operations have no targets.
func TestLongSessions(t *testing.T) {
	t.Parallel()
	// 2*sampledSessions is the smallest number of sessions that the benchmark's flag -sessions accepts.
	figures, err := benchSessions(t.Context(), redistest.Start(t), 2*sampledSessions, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	// The figures are:
	//   - 1 for all memory of Redis
	//   - 3 for the memory of one session: after its first refresh, after its last one, and the growth
	//   - 4 for the times of the operations: two kinds of list, a refresh and a logout
	const wantFigures = 1 + 3 + 4
	if len(figures) != wantFigures {
		t.Errorf("%d figures, want %d", len(figures), wantFigures)
	}
	var out bytes.Buffer
	// printFigures also checks the targets. It returns errMissed if a figure misses its target.
	if err := printFigures(&out, figures); err != nil {
		t.Errorf("%v\n%s", err, out.String())
	}
	// No Redis listens on a free port, so the benchmark must return an error.
	if _, err := benchSessions(t.Context(), "127.0.0.1:"+redistest.FreePort(t), 2*sampledSessions, io.Discard); err == nil {
		t.Error("no error, though there is no Redis")
	}
}

// TestSessionTarget prints a figure that misses its target by one byte. printFigures must return
// errMissed, and mark the figure in the table.
func TestSessionTarget(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	err := printFigures(&out, []figure{{Unit: "bytes", Worst: 601, AtMost: 600}})
	if !errors.Is(err, errMissed) || !strings.Contains(out.String(), "<= 600 bytes MISSED") {
		t.Errorf("%v\n%s", err, out.String())
	}
}
