package assertion

import (
	"log/slog"
	"testing"
	"time"

	"signet/clients"
	"signet/internal/wait"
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
