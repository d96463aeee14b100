package signqueue

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"signet/audit"
	"signet/internal/waiting"
	"signet/signer"
	"signet/vaultkeys"
	"signet/vaultkeys/vaultapi"
)

// startRunner has a goroutine run a lane: an idle one, or else a new one.
func (q *Queue) startRunner(l *lane) {
	select {
	case q.idle <- l:
	default:
		go q.work(l)
	}
}

// work runs a lane, and then any other lane that needs a runner, until the queue ends. So goroutines
// are used again: a new goroutine would have to grow its stack first, which takes a fiftieth of the
// time for a token on an idle machine.
func (q *Queue) work(l *lane) {
	for {
		q.runLane(l)
		select {
		case l = <-q.idle:
		case <-q.life.Done():
			return
		}
	}
}

// slowAnswer is after how long an answer is late, so that it holds back no other request.
const slowAnswer = 50 * time.Millisecond

// runLane sends the items of a lane to Vault, one batch after another. It ends when no item waits, or when those
// that wait are left to the other runners.
func (q *Queue) runLane(l *lane) {
	var last *batch
	for {
		// Let callers run that are about to ask for a signature. Under load, that makes the batch
		// larger. On an idle machine there are no such callers, and it costs nothing. Further calls of
		// Gosched do not make the batch larger still.
		runtime.Gosched()
		b := q.lanes.take(l, last)
		if b == nil {
			return
		}
		lateness := time.AfterFunc(slowAnswer, func() {
			if q.lanes.late(l, b) {
				q.startRunner(l)
			}
		})
		q.signBatch(l, b.items)
		lateness.Stop()
		last = b
	}
}

// signBatch asks Vault for the signatures of items, and gives the callers their results. If the request
// fails, Vault may be asked again: that is safe, because a signature changes nothing in Vault.
func (q *Queue) signBatch(l *lane, items []*item) {
	err := q.tryBatch(l, items)
	switch {
	case err == nil:
	case q.life.Err() != nil: // the queue ends
		failAll(items, err)
	case errors.Is(err, vaultapi.ErrRateLimited): // by a quota of Vault, which has made no signature
		q.lanes.putBack(l, items)
		// Most quotas allow a number of requests in each second, and other clients of Vault need them
		// too.
		waiting.Pause(q.life, 100*time.Millisecond)
	case errors.Is(err, errFaulty), unanswered(err): // for example because Vault closed a connection just when it was used again
		failed := q.lanes.putBackOnce(l, items)
		failAll(failed, err)
		isRetried := len(failed) < len(items) // else package signer reads the ring
		if errors.Is(err, errFaulty) && isRetried {
			q.reread(l.key.ring)
		}
	case errors.Is(err, errWrongClock): // the same tokens would have the same wrong dates
		q.reread(l.key.ring)
		failAll(items, err)
	default: // Vault would refuse the request again
		failAll(items, err)
	}
}

// tryBatch sends one request to Vault. If the reply as a whole is good, tryBatch gives the callers their
// results. Otherwise it returns an error, and the callers get nothing yet. Each call declares the
// signatures to the journal anew, so that every signature in Vault's log has a record of its own.
func (q *Queue) tryBatch(l *lane, items []*item) error {
	id, err := q.declare(items)
	if err != nil {
		return err
	}
	results, requestID, err := q.askVault(l, items)
	if err != nil {
		q.reportFailure(l, len(items), err)
		// Nobody gets these signatures. Without an answer, it is unknown whether Vault has made them.
		outcome := audit.OutcomeDiscarded
		if unanswered(err) {
			outcome = audit.OutcomeUnknown
		}
		q.cfg.Journal.Outcome(id, requestID, slices.Repeat([]audit.Outcome{outcome}, len(items)))
		return err
	}
	outcomes := handOut(items, results)
	runtime.Gosched() // lets the callers answer their clients before the outcome is written
	q.cfg.Journal.Outcome(id, requestID, outcomes)
	return nil
}

// declare declares items to the journal, and sets the reference that Vault is to log with each item. It
// returns the journal's id of the batch.
func (q *Queue) declare(items []*item) (id uint64, err error) {
	batch := make([]*signer.Request, len(items))
	for i, it := range items {
		batch[i] = it.req
	}
	id, references, err := q.cfg.Journal.Declare(batch)
	if err != nil {
		return 0, err
	}
	for i, it := range items {
		it.reference = references[i]
	}
	return id, nil
}

// askVault sends one request for the signatures of items, and checks the reply. It also adapts the lane's
// pace to the time that the request took. It returns a result for each item, and Vault's id of the
// request, or "" if there was no answer.
func (q *Queue) askVault(l *lane, items []*item) (results []result, requestID string, err error) {
	faultsBefore := l.faults.Load()
	ctx, cancel := context.WithTimeout(q.life, q.cfg.Timeout)
	defer cancel()
	began := time.Now()
	reply := batchReply{Results: make([]batchResult, 0, len(items))}
	meta, err := q.cfg.Vault.Write(ctx, l.path, l.request(items), &reply)
	took := time.Since(began)
	q.metrics.size.Observe(float64(len(items)))
	q.metrics.vault.WithLabelValues(l.key.ring).Observe(took.Seconds())
	if errors.Is(err, context.DeadlineExceeded) {
		l.pace.timedOut(len(items))
	}
	if err != nil {
		return nil, meta.RequestID, err
	}
	if err := q.checkClock(began, meta.Date); err != nil {
		return nil, meta.RequestID, err
	}
	l.answers.Add(1)
	l.pace.took(len(items), took, q.cfg.Timeout)
	results, err = q.checkReply(l, items, &reply, faultsBefore)
	return results, meta.RequestID, err
}

// errWrongClock means that the local clock differs from Vault's by more than cfg.ClockSkew. Then the tokens
// that were signed may have wrong dates.
var errWrongClock = errors.New("the local clock differs from Vault's")

// checkClock returns errWrongClock if the reply to a request shows it. sent is when the request was sent, and
// date is the time of the reply by Vault's clock.
//
// The rings compare the clocks, too, but only when they are read. In between, a virtual machine may have stood
// still: its clocks then go on where they stopped, and only Vault's time shows that they are wrong.
func (q *Queue) checkClock(sent, date time.Time) error {
	ahead := vaultkeys.ClockOffset(sent, time.Now(), date)
	if q.cfg.ClockSkew != 0 && ahead.Abs() > q.cfg.ClockSkew {
		return fmt.Errorf("%w by %v or more, the limit is %v", errWrongClock, ahead, q.cfg.ClockSkew)
	}
	return nil
}

// checkReply returns the results in a reply, or errFaulty. It verifies one signature. It verifies all of
// them if the configuration says so, or if the lane had faults before the request was sent.
//
// A faulty reply adds to the lane's faults, and a good one sets them to 0. If another runner has found a
// fault since the request was sent, the faults stay, because this reply may be older.
func (q *Queue) checkReply(l *lane, items []*item, reply *batchReply, faultsBefore uint64) ([]result, error) {
	results, err := reply.results(items)
	if err == nil {
		all := q.cfg.VerifyAll || faultsBefore > 0
		err = verify(items, results, all)
	}
	if err != nil {
		l.faults.Add(1)
		return nil, err
	}
	if faultsBefore > 0 {
		l.faults.CompareAndSwap(faultsBefore, 0)
	}
	return results, nil
}

// handOut gives the callers their results, and returns the outcome of each signature for the journal. A
// signature is issued if the caller gets it. It is discarded if the caller has left, or if Vault refused
// the item.
func handOut(items []*item, results []result) []audit.Outcome {
	outcomes := make([]audit.Outcome, len(items))
	for i, it := range items {
		outcomes[i] = audit.OutcomeDiscarded
		delivered := it.finish(results[i].sig, results[i].err)
		if delivered && results[i].err == nil {
			outcomes[i] = audit.OutcomeIssued
		}
	}
	return outcomes
}

// failAll gives the callers of items the error of a request.
func failAll(items []*item, err error) {
	err = classify(err)
	for _, it := range items {
		it.finish(nil, err)
	}
}

// stillWanted returns the items whose callers still wait, and finishes the others.
func stillWanted(items []*item) []*item {
	kept := items[:0]
	for _, it := range items {
		if it.ctx.Err() != nil {
			it.finish(nil, errGone(it.ctx))
			continue
		}
		kept = append(kept, it)
	}
	return kept
}

// reread calls cfg.Reread after the signatures of a reply were discarded. If the key in Vault was replaced, the
// signatures were made with the new key, and the ring must be read again. If the local clock is wrong, the ring
// signs nothing after it was read.
func (q *Queue) reread(ring string) {
	if q.cfg.Reread == nil {
		return
	}
	ctx, cancel := context.WithTimeout(q.life, q.cfg.Timeout)
	defer cancel()
	if err := q.cfg.Reread(ctx, ring); err != nil {
		q.cfg.Logger.Warn("reading a key ring again after signatures were discarded", "ring", ring, "error", err)
	}
}
