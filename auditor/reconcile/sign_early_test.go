package reconcile_test

import (
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"signet/auditor/reconcile"
	"signet/auditor/vaultlog/vaultlogtest"
)

func TestEarlyRequests(t *testing.T) {
	for _, misdated := range []bool{false, true} {
		w := newWorld(unhashedLog)
		for range 1100 {
			w.advance(time.Second)
			w.signUndeclared(ring)
		}
		w.advance(time.Hour)
		since := w.now
		w.start("r1")

		for i := range 400 { // enough events for a misdated request to expire
			w.issueTokens("r1", ring, 1)
			if i == 5 {
				if e := w.signUndeclared(ring); misdated {
					e.time = since.Add(-time.Hour)
				}
			}
		}

		cfg := w.config()
		cfg.Since, cfg.MaxUnmatched = since, 2000
		got := compare(t, cfg, t.TempDir())
		got.wantKinds(t, "a forgery in the period", reconcile.UndeclaredSignature)
		if strings.Contains(got.notes, "that only one log has") == misdated {
			t.Errorf("misdated is %t, and the notes are:\n%s", misdated, got.notes)
		}
	}
}

// A clock that is far off makes one log's entries look early.
func TestEarlyRequestsWithSkew(t *testing.T) {
	for _, skew := range []time.Duration{-time.Hour, time.Hour} {
		w := newWorld(unhashedLog)
		since := w.now.Add(max(skew, 0))
		w.start("r1")
		for range 1100 {
			w.advance(time.Second)
			w.issueTokens("r1", ring, 1)
			w.lastEntry().time = w.now.Add(skew)
		}
		run := func(limit int) reconcile.Summary {
			cfg := w.config()
			cfg.Since, cfg.MaxUnmatched = since, limit
			return compare(t, cfg, t.TempDir()).summary
		}
		if got, want := run(2000), run(200_000); !reflect.DeepEqual(got, want) {
			allFields := cmp.Exporter(func(reflect.Type) bool { return true })
			t.Errorf("skew %v: summary (-got +want):\n%s", skew, cmp.Diff(got, want, allFields))
		}
	}
}

// A busy Vault's requests are skipped even if they directly precede the period.
func TestEarlyRequestsOfBusyVault(t *testing.T) {
	w := newWorld(unhashedLog)
	for range 1100 {
		w.advance(200 * time.Millisecond)
		w.signUndeclared(ring)
	}
	w.advance(time.Second)
	since := w.now
	w.start("r1")
	w.issueTokens("r1", ring, 1)
	cfg := w.config()
	cfg.Since, cfg.MaxUnmatched = since, 2000
	got := compare(t, cfg, t.TempDir())
	got.wantKinds(t, "busy")
	got.wantNote(t, "busy", "that only one log has")
}

// Many logins do not fill memory, and a stranger's early request still gets its note.
func TestEarlyRequestsOfManySenders(t *testing.T) {
	w := newWorld(unhashedLog)
	for i := range 1100 {
		w.advance(time.Second)
		w.signUndeclared(ring).sender.Accessor = strconv.Itoa(i)
	}
	w.entries[300].sender = vaultlogtest.Identity{Role: "stranger"}
	w.advance(time.Hour)
	since := w.now
	w.start("r1")
	w.issueTokens("r1", ring, 1)
	cfg := w.config()
	cfg.Since, cfg.MaxUnmatched = since, 2000
	got := compare(t, cfg, t.TempDir())
	got.wantNote(t, "logins", "that only one log has")
	got.wantNote(t, "stranger", "stranger")
}
