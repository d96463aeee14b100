package assertion

import (
	"crypto/ed25519"
	"io/fs"
	"log/slog"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"signet/clients"
	"signet/internal/wait"
	"signet/testutil"
	"signet/testutil/clocktest"
	"signet/testutil/pemtest"
)

// If fetches overlapped, a slow response could bring back a key that has been withdrawn.
func TestFetchesDoNotOverlap(t *testing.T) {
	t.Parallel()
	s := newKeySet(clients.KeySource{Set: "{}"}, time.Now, slog.New(slog.DiscardHandler))
	ctx := t.Context()
	slow := &keyFetch{started: time.Now().Add(-time.Hour), Future: wait.Start(func() (struct{}, error) {
		<-ctx.Done()
		return struct{}{}, ctx.Err()
	})}
	s.lastFetch = slow
	if fetch, _ := s.startFetch(ctx, time.Second); fetch != slow {
		t.Error("a second fetch started while the first was in flight")
	}
}

// A stalledWriter blocks every write until it is closed.
type stalledWriter <-chan struct{}

func (w stalledWriter) Write(p []byte) (int, error) {
	<-w
	return len(p), nil
}

// A fetch that has stored its keys can bring no newer ones, even if it has yet to return.
func TestFetchThatStoredItsKeysIsNotJoined(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "keys.pem")
		clock := clocktest.New(time.Now())
		s := newKeySet(clients.KeySource{File: path}, clock.Now, slog.New(slog.NewTextHandler(stalledWriter(t.Context().Done()), nil)))
		// The first fetch ends this outage, and stalls while it logs the recovery.
		s.outage.LogCause(slog.New(slog.DiscardHandler), fs.ErrNotExist, "")

		for _, name := range []string{"first", "second"} {
			public, _, _ := ed25519.GenerateKey(nil)
			want := pemtest.Public(t, public)
			testutil.WriteFile(t, path, want)
			s.startFetch(t.Context(), time.Second)
			synctest.Wait()
			if got := s.current.Load(); got == nil || string(got.text) != want {
				t.Fatalf("the %s key was not fetched", name)
			}
			clock.Advance(time.Second)
		}
	})
}
