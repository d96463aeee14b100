package main

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"signet/testutil"
	"signet/testutil/realtest"
	"signet/testutil/redistest"
)

// A session's size does not depend on the machine, so this test can enforce the size
// targets wherever it runs.
func TestLongSessions(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	// Use the smallest number of sessions that -sessions accepts.
	stats, err := benchSessions(t.Context(), redistest.Start(t), 2*sampledSessions, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	// Expect one row for total memory, three for the session size and four for latencies.
	const wantRows = 1 + 3 + 4
	if len(stats) != wantRows {
		t.Errorf("got %d rows, want %d", len(stats), wantRows)
	}
	var out bytes.Buffer
	if err := printSessionStats(&out, stats); err != nil {
		t.Errorf("%v\n%s", err, out.String())
	}
	// The benchmark must fail if Redis is unreachable.
	if _, err := benchSessions(t.Context(), "127.0.0.1:"+testutil.FreePort(t), 2*sampledSessions, io.Discard); err == nil {
		t.Error("benchSessions succeeded without Redis, want an error")
	}
}

func TestSessionTarget(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	err := printSessionStats(&out, []sessionStat{{Unit: "bytes", Worst: 601, Limit: 600}})
	if !errors.Is(err, errMissed) || !strings.Contains(out.String(), "<= 600 bytes MISSED") {
		t.Errorf("got %v, want errMissed and a MISSED row in:\n%s", err, out.String())
	}
}
