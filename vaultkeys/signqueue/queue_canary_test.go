package signqueue_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"signet/signer"
	"signet/vaultkeys/signqueue"
	"signet/vaultkeys/transitparams"
)

// singleKeySet is a signer.Keys with a single key.
type singleKeySet struct {
	signer.Keys

	key signer.Key
}

func (k singleKeySet) SigningKey(string) (signer.Key, error) { return k.key, nil }

// Canaries have no client ID, so they are served first. When Vault is merely saturated,
// they still succeed and the circuit breaker stays closed. If Vault hangs, the breaker
// opens.
func TestCanaryUnderLoad(t *testing.T) {
	for _, alg := range []signer.Algorithm{signer.ES256, signer.HS256} {
		synctest.Test(t, func(t *testing.T) {
			s := newSpy()
			s.CreateKey(batchRing, transitparams.Of(alg, 0).KeyType)
			var hangs atomic.Bool
			s.duration = func(items int) time.Duration {
				if hangs.Load() {
					return time.Hour
				}
				return time.Duration(items) * 20 * time.Millisecond
			}
			key := keyOf(s.Fake, batchRing, 1, alg)
			q := newQueue(s, func(c *signqueue.Config) { c.InFlight = 2 }) // the spy would serve any number at once
			canary := signer.NewCanary(signer.CanaryConfig{
				Keys: singleKeySet{key: key}, Backend: q, RecordCount: func() int64 { return 0 }, Rings: []string{batchRing}, Logger: slog.New(slog.DiscardHandler),
			})

			// Two requests in flight at 20 ms per signature yield 100 signatures per
			// second, so each of the 1,200 callers waits 12 s. Using 40 clients avoids the
			// per-client queue limit.
			ctx, cancel := context.WithCancel(t.Context())
			for i := range 1200 {
				client := fmt.Sprint("client ", i%40)
				go signRepeatedly(ctx, q, client, key, fmt.Sprint(i))
			}
			time.Sleep(10 * time.Second)

			done := make(chan error, 1)
			go func() { done <- canary.Run(ctx) }()
			for range 60 {
				time.Sleep(time.Second)
				if err := canary.Err(batchRing); err != nil {
					t.Fatalf("%s: breaker opened although Vault is only busy: %v", alg, err)
				}
			}
			if err, probed := canary.Status()[batchRing]; err != nil || !probed {
				t.Errorf("%s: status after a minute: err = %v, probed = %t; want nil and true", alg, err, probed)
			}

			// Calling Suspect triggers a canary immediately. The breaker opens after two
			// consecutive canaries hit their 2 s timeout.
			hangs.Store(true)
			canary.Suspect(batchRing)
			time.Sleep(5 * time.Second)
			if canary.Err(batchRing) == nil {
				t.Errorf("%s: breaker still closed after Vault hung for 5s", alg)
			}
			cancel()
			if err := <-done; !errors.Is(err, context.Canceled) {
				t.Errorf("Run returned %v, want context.Canceled", err)
			}
			closeQueue(t, q)
		})
	}
}

// When a queued request's deadline expires, the error reports an overload if Vault
// responded to other requests in the meantime, and an outage otherwise.
func TestDeadlineBeforeSend(t *testing.T) {
	for _, c := range []struct {
		responses int // number of responses that Vault sends before the deadline
		want      error
	}{
		{responses: 0, want: signer.ErrUnavailable},
		{responses: 1, want: signer.ErrOverloaded},
	} {
		t.Run(fmt.Sprint(c.responses, " responses"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, key := newGatedSpy()
				q := newQueue(s, func(c *signqueue.Config) {
					c.InFlight = 1
					c.BatchMax = 1
					c.Timeout = time.Hour
				})
				var outcomes []<-chan outcome
				for i := range 3 { // use distinct clients, so that all three are served before the "late" client
					outcomes = append(outcomes, signAndSettle(t.Context(), q, clientRequest(fmt.Sprint(i), key, fmt.Sprint(i))))
				}

				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				defer cancel()
				lateOutcome := signAndSettle(ctx, q, clientRequest("late", key, "late"))
				for range c.responses {
					s.gate <- struct{}{}
				}
				err := (<-lateOutcome).err
				wantErr(t, err, c.want, context.DeadlineExceeded)
				if errors.Is(err, signer.ErrUnavailable) && errors.Is(err, signer.ErrOverloaded) {
					t.Errorf("error %v matches both ErrUnavailable and ErrOverloaded", err)
				}
				close(s.gate)
				for _, o := range outcomes {
					<-o
				}
				closeQueue(t, q)
			})
		})
	}
}
