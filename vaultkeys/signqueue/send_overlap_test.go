package signqueue_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"signet/audit"
	"signet/signer"
	"signet/vaultkeys/signqueue"
)

// A gatedJournal holds each batch in its sync until the test sends the result on syncs.
type gatedJournal struct {
	syncs    chan error
	syncTime time.Duration // what each receipt reports

	mu       sync.Mutex
	written  []string // each batch's name, which is its first reference
	outcomes map[string][]audit.Outcome
}

func (j *gatedJournal) RecordIntent(batch []*signer.Request) (audit.Receipt, error) {
	j.mu.Lock()
	receipt := audit.Receipt{Batch: uint64(len(j.written)), SyncTime: j.syncTime}
	for _, req := range batch {
		receipt.References = append(receipt.References, req.Record.JTI)
	}
	j.written = append(j.written, receipt.References[0])
	j.mu.Unlock()
	return receipt, <-j.syncs
}

func (j *gatedJournal) RecordOutcome(id uint64, _ string, outcomes []audit.Outcome) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.outcomes[j.written[id]] = outcomes
}

// A pipeline is a queue with one request in flight, whose disk and Vault each wait for the test.
// It must be used in a synctest bubble.
type pipeline struct {
	t       *testing.T
	queue   *signqueue.Queue
	vault   *spy
	journal *gatedJournal
	key     signer.Key
}

// newPipeline returns a pipeline that has signed one token, for which the disk took syncTime and
// Vault took vaultTime. Vault is now signing the batch "a".
func newPipeline(t *testing.T, syncTime, vaultTime time.Duration) (p *pipeline, a <-chan outcome) {
	t.Helper()
	p = &pipeline{t: t, journal: &gatedJournal{syncs: make(chan error), syncTime: syncTime, outcomes: map[string][]audit.Outcome{}}}
	p.vault, p.key = newGatedSpy()
	p.queue = newQueue(p.vault, func(c *signqueue.Config) { c.InFlight, c.Journal = 1, p.journal })
	t.Cleanup(func() {
		close(p.journal.syncs)
		close(p.vault.gate)
		closeQueue(t, p.queue)
	})

	p.sign("first", 1)
	p.finishSync(nil)
	time.Sleep(vaultTime)
	p.respond()

	a = p.sign("a", 1)
	p.finishSync(nil)
	return p, a
}

// sign requests n signatures. It returns the outcome of the first, whose reference is name.
func (p *pipeline) sign(name string, n int) <-chan outcome {
	first := signAndSettle(p.t.Context(), p.queue, request(p.key, name))
	for i := range n - 1 {
		signAndSettle(p.t.Context(), p.queue, request(p.key, fmt.Sprint(name, i)))
	}
	return first
}

func (p *pipeline) finishSync(err error) {
	p.journal.syncs <- err
	synctest.Wait()
}

func (p *pipeline) respond() {
	p.vault.gate <- struct{}{}
	synctest.Wait()
}

// want checks which batches after the first the journal has written, and which Vault has received.
func (p *pipeline) want(when, written, sent string) {
	p.t.Helper()
	if got := strings.Join(p.journal.written[1:], " "); got != written {
		p.t.Fatalf("%s: the journal has %q, want %q", when, got, written)
	}

	var names []string
	for _, references := range p.vault.batches()[1:] {
		names = append(names, references[0])
	}
	if got := strings.Join(names, " "); got != sent {
		p.t.Fatalf("%s: Vault has received %q, want %q", when, got, sent)
	}
}

func TestNextBatchIsSyncedWhileVaultSigns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, a := newPipeline(t, 2*time.Millisecond, 4*time.Millisecond)

		b := p.sign("b", signqueue.MinEarlyBatch)
		p.want("while Vault signs a", "a b", "a")
		p.finishSync(nil)
		c := p.sign("c", signqueue.MinEarlyBatch)
		p.want("with b synced and the in-flight limit reached", "a b", "a")

		p.respond()
		p.want("after the response for a", "a b c", "a b")
		p.respond()
		p.want("with Vault idle and c not synced", "a b c", "a b")
		p.finishSync(nil)
		p.respond()

		mustVerify(t, request(p.key, "a"), <-a)
		mustVerify(t, request(p.key, "b"), <-b)
		mustVerify(t, request(p.key, "c"), <-c)
	})
}

func TestBatchWhoseSyncFailsIsNeverSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, a := newPipeline(t, 2*time.Millisecond, 4*time.Millisecond)
		b := p.sign("b", signqueue.MinEarlyBatch)
		p.want("while Vault signs a", "a b", "a")

		p.finishSync(errDiskFull)
		wantErr(t, (<-b).err, signer.ErrUnavailable, errDiskFull)
		p.respond()
		mustVerify(t, request(p.key, "a"), <-a)
		p.want("after the response for a", "a b", "a")
	})
}

func TestBatchIsNotSyncedEarlyWithoutGain(t *testing.T) {
	for name, c := range map[string]struct {
		syncTime, vaultTime time.Duration
		queued              int
	}{
		"no sync":     {queued: signqueue.MinEarlyBatch},
		"slow key":    {syncTime: 2 * time.Millisecond, vaultTime: 200 * time.Millisecond, queued: signqueue.MinEarlyBatch},
		"few callers": {syncTime: 2 * time.Millisecond, vaultTime: 4 * time.Millisecond, queued: signqueue.MinEarlyBatch - 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, _ := newPipeline(t, c.syncTime, c.vaultTime)
				p.sign("b", c.queued)
				p.want("while Vault signs a", "a", "a")
			})
		})
	}
}

// The auditor expects a signature soon after its record.
func TestSyncedBatchWaitsForOnlyOneTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newPipeline(t, 2*time.Millisecond, 4*time.Millisecond)
		b := p.sign("b", signqueue.MinEarlyBatch)
		p.want("while Vault signs a", "a b", "a")
		p.finishSync(nil)

		time.Sleep(2 * time.Second) // Config.Timeout
		synctest.Wait()
		p.respond()
		mustVerify(t, request(p.key, "b"), <-b)
	})
}

func TestCloseRecordsTheOutcomeOfASyncedBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newPipeline(t, 2*time.Millisecond, 4*time.Millisecond)
		b := p.sign("b", signqueue.MinEarlyBatch)
		p.want("while Vault signs a", "a b", "a")
		p.finishSync(nil)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		wantErr(t, p.queue.Close(ctx), context.DeadlineExceeded)
		wantErr(t, (<-b).err, signer.ErrUnavailable)
		want := slices.Repeat([]audit.Outcome{audit.OutcomeDiscarded}, signqueue.MinEarlyBatch)
		if got := p.journal.outcomes["b"]; !slices.Equal(got, want) {
			t.Errorf("got outcomes %q for b, want %q", got, want)
		}
	})
}
