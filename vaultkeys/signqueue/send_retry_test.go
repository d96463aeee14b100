package signqueue_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/signer"
	"signet/testutil"
	"signet/vaultkeys/signqueue"
	"signet/vaultkeys/transitparams"
	"signet/vaultkeys/vaultapi"
)

func TestTimedOutBatchIsRetriedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, key := newGatedSpy()
		q := newQueue(s, oneAtATime)
		start := time.Now()
		_, err := q.Sign(t.Context(), request(key, "timeout"))
		wantErr(t, err, signer.ErrUnavailable, context.DeadlineExceeded)
		elapsed := time.Since(start)
		if len(s.requests()) != 2 || elapsed != 4*time.Second {
			t.Errorf("got %d requests in %v, want 2 in 4s", len(s.requests()), elapsed)
		}
		closeQueue(t, q)
	})
}

func TestRetrySkipsCanceledItems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, key := newGatedSpy()
		q := newQueue(s, oneAtATime)
		first := signAndSettle(t.Context(), q, request(key, "first"))
		ctx, cancel := context.WithCancel(t.Context())
		canceled := signAndSettle(ctx, q, request(key, "canceled"))
		kept := signAndSettle(t.Context(), q, request(key, "kept"))
		s.gate <- struct{}{}
		mustVerify(t, request(key, "first"), <-first)
		time.Sleep(time.Second) // the second Vault request is halfway to its timeout
		cancel()
		wantErr(t, (<-canceled).err, context.Canceled)
		time.Sleep(1500 * time.Millisecond) // the retry is now in flight
		close(s.gate)
		mustVerify(t, request(key, "kept"), <-kept)
		s.wantBatches(t, []string{"first"}, []string{"canceled", "kept"}, []string{"kept"})
		closeQueue(t, q)
	})
}

// Vault rejects a version below min_encryption_version. Every caller in the batch gets that
// error, and the batch is not retried.
func TestVersionRejectionReachesEveryCaller(t *testing.T) {
	for _, alg := range []signer.Algorithm{signer.ES256, signer.HS256} {
		synctest.Test(t, func(t *testing.T) {
			s := newSpy()
			s.CreateKey(batchRing, transitparams.Of(alg, 0).KeyType)
			s.Rotate(batchRing)
			s.Deactivate(batchRing, 2)
			s.gate = make(chan struct{})
			q := newQueue(s, oneAtATime)
			deactivatedKey := keyOf(s.Fake, batchRing, 1, alg)
			var outs []<-chan outcome
			for i := range 5 {
				outs = append(outs, signAndSettle(t.Context(), q, request(deactivatedKey, fmt.Sprint(i))))
			}
			close(s.gate)
			for _, o := range outs {
				wantErr(t, (<-o).err, signer.ErrVersionRejected)
			}
			if n := len(s.requests()); n != 2 { // one for the first item and one for the other four
				t.Errorf("%s: got %d requests, want 2 (no retry)", alg, n)
			}
			closeQueue(t, q)
		})
	}
}

// Each vaultapi error maps to a signer error. Only timeouts are retried.
func TestFailuresAreClassified(t *testing.T) {
	for name, c := range map[string]struct {
		err      error // returned by every Vault request
		want     error // from Sign
		requests int
	}{
		"sealed":           {err: vaultapi.ErrSealed, want: signer.ErrUnavailable, requests: 1},
		"unavailable":      {err: vaultapi.ErrUnavailable, want: signer.ErrUnavailable, requests: 1},
		"denied":           {err: vaultapi.ErrPermissionDenied, want: signer.ErrUnavailable, requests: 1},
		"held":             {err: vaultapi.ErrNeedsApproval, want: signer.ErrUnavailable, requests: 1},
		"token invalid":    {err: vaultapi.ErrTokenInvalid, want: signer.ErrUnavailable, requests: 1},
		"not found":        {err: vaultapi.ErrNotFound, want: signer.ErrUnavailable, requests: 1},
		"bad request":      {err: vaultapi.ErrBadRequest, want: signer.ErrUnavailable, requests: 1},
		"version rejected": {err: vaultapi.ErrVersionRejected, want: signer.ErrVersionRejected, requests: 1},
		"timed out": {
			err:  fmt.Errorf("%w: %w", vaultapi.ErrUnavailable, context.DeadlineExceeded),
			want: signer.ErrUnavailable, requests: 2,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, key := newSpyWithKey()
			s.Fail(func(string, string) error { return c.err })
			var log testutil.LogBuffer
			q := newQueue(s, func(cfg *signqueue.Config) { cfg.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
			defer closeQueue(t, q)
			_, err := q.Sign(t.Context(), request(key, "x"))
			wantErr(t, err, c.want, c.err)
			if n := len(s.requests()); n != c.requests {
				t.Errorf("got %d requests, want %d", n, c.requests)
			}
			if (name == "denied" || name == "held") && !strings.Contains(log.String(), "level=ERROR") {
				t.Errorf("permission denial was not logged as an error: %s", log.String())
			}

			// VerifyMAC treats a rejected key version as an invalid MAC, not as an error.
			hmacKey := signer.Key{Ring: batchRing, Version: 1, Algorithm: signer.HS256}
			_, err = q.VerifyMAC(t.Context(), request(hmacKey, "x"), make([]byte, 32))
			if errors.Is(c.err, vaultapi.ErrVersionRejected) {
				if err != nil {
					t.Errorf("VerifyMAC: %v", err)
				}
			} else {
				wantErr(t, err, signer.ErrUnavailable)
			}
		})
	}
}

// A timed-out batch is retried in much smaller batches. A canary and another client's
// request, both of which arrived later, are served before the retries. If one of the
// smaller batches times out too, only the items in that batch fail.
func TestTimedOutItemsAreRequeued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, key := newSpyWithKey()
		s.duration = func(int) time.Duration {
			n := len(s.requests())
			if n == 2 || n == 4 {
				return time.Hour // these requests time out after 2 s
			}
			return time.Second
		}
		q := newQueue(s, oneAtATime)
		outs := map[string]<-chan outcome{}
		signFor := func(client, id string) { outs[id] = signAndSettle(t.Context(), q, clientRequest(client, key, id)) }
		// Request 1 contains "first", and request 2 contains "0" through "31".
		signFor("bulk", "first")
		for i := range 32 {
			signFor("bulk", fmt.Sprint(i))
		}
		time.Sleep(1500 * time.Millisecond) // request 2 is in flight
		signFor("other", "other")
		signFor("", "canary")

		// Request 3 is an eighth of the size of request 2 and contains "canary", "other",
		// "0" and "1". It still takes a second, so the batch size is halved, and request 4
		// contains only "2" and "3". That request times out.
		wantFailed := []string{"2", "3"}
		for id, out := range outs {
			err := (<-out).err
			if slices.Contains(wantFailed, id) {
				wantErr(t, err, context.DeadlineExceeded)
			} else if err != nil {
				t.Errorf("%s: %v", id, err)
			}
		}
		batches := s.batches()
		if got, want := batches[2], []string{"canary", "other", "0", "1"}; !slices.Equal(got, want) {
			t.Errorf("first request after the timeout: got %v, want %v", got, want)
		}
		if got := batches[3]; !slices.Equal(got, wantFailed) {
			t.Errorf("fourth request: got %v, want %v", got, wantFailed)
		}
		closeQueue(t, q)
	})
}
