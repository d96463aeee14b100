//go:build go1.27

package signqueue_test

import (
	"strconv"
	"sync"
	"testing"
	"testing/synctest"

	"signet/signer"
	"signet/vaultkeys/signqueue"
	"signet/vaultkeys/transitparams"
)

func TestSignatureSizeLimitsBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		params := transitparams.Of(signer.MLDSA87, 0)
		s := newSpy()
		s.CreateKey("pq", params.KeyType)
		s.gate = make(chan struct{})
		q := newQueue(s, func(c *signqueue.Config) { c.InFlight, c.BatchMax, c.QueueMax = 1, 240, 1000 })
		defer closeQueue(t, q)
		key := keyOf(s.Fake, "pq", 1, signer.MLDSA87)

		var wg sync.WaitGroup
		for i := range params.MaxBatch + 10 {
			wg.Go(func() {
				if _, err := q.Sign(t.Context(), request(key, strconv.Itoa(i))); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait() // the first request is sent alone, and the others queue up
		}

		close(s.gate)
		wg.Wait()
		largest := 0
		for _, batch := range s.requests() {
			largest = max(largest, len(batch.BatchInput))
		}
		if largest != params.MaxBatch {
			t.Errorf("the largest batch has %d signatures, want %d", largest, params.MaxBatch)
		}
	})
}
