package signqueue_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"signet/signer"
	"signet/vaultkeys/signqueue"
)

// signRepeatedly requests signatures for client, one at a time, until ctx is done.
func signRepeatedly(ctx context.Context, q *signqueue.Queue, client string, key signer.Key, id string) {
	for i := 0; ctx.Err() == nil; i++ {
		_, _ = q.Sign(ctx, clientRequest(client, key, fmt.Sprintf("%s-%d", id, i)))
	}
}

// unset is the timestamp of an event that has not happened.
const unset = -1

// A caller tracks one call to Sign. Its timestamps come from the logical clock in
// fairnessTest.now.
type caller struct {
	client     string // empty for a canary
	queuedAt   int
	sentAt     int // unset until the call is sent to Vault
	canceledAt int // unset unless the call is canceled
	cancel     context.CancelFunc
	out        <-chan outcome
}

// Each step in TestClientsServedRoundRobin is a random number that selects an action.
const (
	lastClient = 6 // 0: a canary calls Sign; 1 to 6: the client with that number calls Sign
	stepCancel = 7 // 7: the oldest queued call is canceled
	lastStep   = 9 // 8 and 9: Vault responds to a request
)

// For any sequence of calls, cancellations and responses, canaries are served first, and no
// client is served twice while another client waits.
func TestClientsServedRoundRobin(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		batchMax := rapid.IntRange(1, 5).Draw(rt, "batchMax")
		steps := rapid.SliceOfN(rapid.IntRange(0, lastStep), 1, 60).Draw(rt, "steps")
		var violation error
		synctest.Test(t, func(t *testing.T) { violation = runFairnessSteps(t, batchMax, steps) })
		if violation != nil {
			rt.Fatal(violation)
		}
	})
}

// A fairnessTest holds the state of one run of TestClientsServedRoundRobin.
type fairnessTest struct {
	spy      *spy
	queue    *signqueue.Queue
	key      signer.Key
	callers  map[string]*caller // by id
	served   []*caller          // in the order sent to Vault
	now      int                // logical clock
	requests int                // number of Vault requests that recordRequests has processed
}

// runFairnessSteps returns an error if the steps cause a client to be served out of turn.
func runFairnessSteps(t *testing.T, batchMax int, steps []int) error {
	ft := &fairnessTest{spy: newSpy(), callers: map[string]*caller{}}
	ft.spy.CreateKey("turns", "ed25519")
	ft.spy.gate = make(chan struct{})
	ft.key = keyOf(ft.spy.Fake, "turns", 1, signer.EdDSA)

	ft.queue = newQueue(ft.spy, func(c *signqueue.Config) {
		c.InFlight = 1
		c.BatchMax = batchMax
		c.QueueMax = 1000 // rule out rejections and timeouts
		c.Timeout = time.Hour
	})

	for _, step := range steps {
		ft.now++
		switch {
		case step <= lastClient:
			ft.call(t, step)
		case step == stepCancel:
			ft.cancelOldest()
		case ft.queue.Queued() > 0: // implies that a request is in flight
			ft.spy.gate <- struct{}{}
		}

		ft.recordRequests()
	}

	close(ft.spy.gate)
	for _, c := range ft.callers {
		if got := <-c.out; got.err != nil && !errors.Is(got.err, context.Canceled) {
			return got.err
		}
		c.cancel()
	}

	ft.recordRequests()
	closeQueue(t, ft.queue)
	return ft.check()
}

// call starts a call to Sign for the client with the given number, or for a canary if the
// number is zero.
func (ft *fairnessTest) call(t *testing.T, number int) {
	t.Helper()
	client := ""
	if number > 0 {
		client = fmt.Sprint("client ", number)
	}
	ctx, cancel := context.WithCancel(t.Context())
	id := fmt.Sprint(ft.now)
	ft.callers[id] = &caller{
		client: client, queuedAt: ft.now, sentAt: unset, canceledAt: unset,
		cancel: cancel, out: signAsync(ctx, ft.queue, clientRequest(client, ft.key, id)),
	}
}

func (ft *fairnessTest) cancelOldest() {
	var oldest *caller
	for _, c := range ft.callers {
		waiting := c.sentAt == unset && c.canceledAt == unset
		if waiting && (oldest == nil || c.queuedAt < oldest.queuedAt) {
			oldest = c
		}
	}
	if oldest != nil {
		oldest.canceledAt = ft.now
		oldest.cancel()
	}
}

// recordRequests sets sentAt for each call that has reached Vault since
// recordRequests last ran.
func (ft *fairnessTest) recordRequests() {
	synctest.Wait()
	for _, batch := range ft.spy.batches()[ft.requests:] {
		ft.requests++
		for _, id := range batch {
			ft.now++
			ft.callers[id].sentAt = ft.now
			ft.served = append(ft.served, ft.callers[id])
		}
	}
}

// check returns an error if a client was served while a canary was waiting, or if a client
// was served twice while another client was waiting.
func (ft *fairnessTest) check() error {
	last := map[string]*caller{} // most recently served caller per client
	for _, c := range ft.served {
		prev := last[c.client]
		last[c.client] = c
		if c.client == "" {
			continue // a canary may be served at any time
		}

		for id, other := range ft.callers {
			waited := other.canceledAt == unset && other.queuedAt <= c.sentAt && other.sentAt >= c.sentAt
			if !waited || other.client == c.client {
				continue
			}
			if other.client == "" {
				return fmt.Errorf("canary %s waited while %q was served", id, c.client)
			}
			if prev == nil || other.queuedAt > prev.sentAt {
				continue // the client was served only once while the other caller waited
			}

			// The client was served twice, so the other client must have been served in between.
			if lastOfOther := last[other.client]; lastOfOther == nil || lastOfOther.sentAt < prev.sentAt {
				return fmt.Errorf("call %s from %q waited while %q was served twice, at times %d and %d", id, other.client, c.client, prev.sentAt, c.sentAt)
			}
		}
	}

	return nil
}
