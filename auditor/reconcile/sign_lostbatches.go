package reconcile

import (
	"context"
	"hash/maphash"
	"slices"
	"strings"
	"time"

	"signet/auditor/records"
)

// A lostBatch is a batch whose response never arrived, so that its records name no request.
// Vault may have signed it anyway. It therefore explains one request with the same inputs.
type lostBatch struct {
	replica        *replica
	recordedAt, at time.Time // see [batch]
	key            string
	inputs         []string // nil if the batch cannot explain a request, or already does
	inputsSum      uint64   // see batch.inputs
	last           records.Link
}

// newLostBatch copies what is needed of b and its inputLines.
func newLostBatch(b *batch, inputLines []byte) lostBatch {
	lost := lostBatch{replica: b.replica, recordedAt: b.recordedAt, at: b.at, key: b.key, inputsSum: b.inputs, last: b.head.link}
	// Signet records no input that is empty or has several lines. An empty one would also make
	// the request for its hash fail, and with it all later comparisons.
	inputs := strings.Split(strings.TrimSuffix(string(inputLines), "\n"), "\n")
	if len(inputs) == len(b.intents) && !slices.Contains(inputs, "") {
		lost.inputs = inputs
	}
	return lost
}

// mayLackAttempt reports whether the records may lack another attempt to sign b's inputs at the
// given time. If a request has those inputs but a head that matches no record, either b was
// rewritten, or the head belongs to such an attempt. An attempt is plausible if b is authentic, or
// if the records that followed b may be lost.
func (b *lostBatch) mayLackAttempt(at time.Time, margin time.Duration) bool {
	end, stopped := b.last.End()
	cutOff := !stopped && b.replica.clock.vaultTime(end).Sub(at) < margin
	return b.last.IsVouched() || cutOff || b.replica.crashedNear(at, margin)
}

// explainByLostBatch reports whether a lost batch explains r or may do so. In the latter case,
// r ends up as a finding, here or in evaluateUncompared.
func (s *signatures) explainByLostBatch(ctx context.Context, r *signRequest) bool {
	b, same := s.findLostBatch(ctx, r)
	switch {
	case same == yes:
		s.useUp(b, r)
		s.heads.addRecorded(r)
		s.heads.require(r)
		s.markRecorded(r)
		if b.replica.provided.OlderRecordsNote != "" && b.at.Sub(b.replica.begin()) < matchWindow {
			r.atStart = b.last // r may be an earlier attempt with the same inputs
		}
		r.otherAttempt = b.mayLackAttempt(r.Time, s.cfg.Margin)
		s.counts.Retries += s.cfg.countInPeriod(r.Time, 1)
	case same == unknown:
		s.uncompared = append(s.uncompared, r)
	case s.followsDroppedBatch(r):
		r.reported = true
		s.findings.aggregateRequest(NotEvaluated, &r.loggedRequest, r.numSignatures,
			"these signatures may belong to a recorded batch whose response was lost, but the records have too many such batches to evaluate; reconcile fewer record files at a time")
	default:
		return false
	}
	return true
}

// useUp stops b from explaining another request, unless r may belong to a batch in older records.
func (s *signatures) useUp(b *lostBatch, r *signRequest) {
	for _, rep := range s.replicas.byName {
		mayBeSender := !rep.isCommand() && (rep.tokens[r.Token()] || !b.replica.tokens[r.Token()])
		if mayBeSender && s.replicas.mayBeOlder(rep, r) {
			return
		}
	}
	b.inputs = nil
}

// followsDroppedBatch reports whether r may belong to one of the lost batches that exceeded
// [Config.MaxUnmatched], as they can in a long outage.
func (s *signatures) followsDroppedBatch(r *signRequest) bool {
	if len(s.unmatched.lostOverflow) == 0 {
		return false
	}
	from, to := r.Time.Add(-matchWindow).Unix()/60, r.Time.Add(s.cfg.Margin).Unix()/60
	for _, rep := range s.replicas.byName {
		for minute := from; minute <= to; minute++ {
			if s.unmatched.lostOverflow[replicaMinute{rep, minute}] && rep.isAt(r.RemoteAddress) {
				return true
			}
		}
	}
	return false
}

// evaluateUncompared handles the requests that resemble a lost batch, but whose hashed inputs
// could not be checked with Vault. They come last, so that none takes the batch of a request
// that provably has its inputs. Each still uses up a batch, because more requests than batches
// are misuse whatever their inputs.
func (s *signatures) evaluateUncompared(ctx context.Context) {
	for _, r := range s.uncompared {
		b, _ := s.findLostBatch(ctx, r)
		if b == nil {
			s.reportUnexplained(r, s.signedFixedInput(ctx, r))
			continue
		}
		s.useUp(b, r)
		r.reported = true
		s.findings.aggregateRequest(NotEvaluated, &r.loggedRequest, r.numSignatures,
			"these signatures may belong to a recorded batch whose response was lost, but their inputs could not be compared because "+s.hashes.unresolvedReason())
	}
}

// findLostBatch returns the oldest lost batch that r matches or, failing that, the oldest that
// it may match. Requests arrive in time order, so the oldest maximizes the number of matches.
func (s *signatures) findLostBatch(ctx context.Context, r *signRequest) (found *lostBatch, same tristate) {
	lost := s.unmatched.lost
	from, _ := slices.BinarySearchFunc(lost, r.Time.Add(-matchWindow), func(b lostBatch, at time.Time) int { return b.at.Compare(at) })
	for i := from; i < len(lost) && lost[i].at.Before(r.Time.Add(s.cfg.Margin)); i++ {
		b := &lost[i]
		if len(b.inputs) != r.numSignatures || b.key != r.Key || !s.mayBeFrom(b, r) {
			continue
		}
		if result := s.sameInputs(ctx, r, b); result > same {
			found, same = b, result
		}
		if same == yes || (same == unknown && !s.hashes.canFetch()) {
			break
		}
	}
	return found, same
}

// mayBeFrom reports whether r came from the address of b's replica, either within Margin or with
// the replica's Vault token. A token that was issued in the same second looks the same.
func (s *signatures) mayBeFrom(b *lostBatch, r *signRequest) bool {
	noOrigin := len(b.replica.origins) == 0 // the replica never received a response
	// If the process crashed right away, r may be the only request that used its Vault
	// token.
	immediate := r.Time.Sub(b.at) < s.cfg.Margin
	return (noOrigin || b.replica.isAt(r.RemoteAddress)) && (immediate || b.replica.tokens[r.Token()])
}

// sameInputs compares every input of r with those of b. Most batches of an outage never reached
// Vault, so only the first input is hashed unless it matches. The hashes stay in the cache, so
// that no input is sent to Vault again for another request.
func (s *signatures) sameInputs(ctx context.Context, r *signRequest, b *lostBatch) tristate {
	if values := r.values(); !values.hashed {
		return tristateOf(values.inputs == b.inputsSum)
	}

	first := s.hashes.hashOf(ctx, b.inputs[0])
	// An equal hash proves that Vault used the device's salt.
	device := slices.IndexFunc(r.logged, func(v loggedValues) bool { return v.input == first })
	switch {
	case first == "" || (device < 0 && !s.hashes.canResolveRequest(ctx, r)):
		return unknown
	case device < 0:
		return no
	}

	s.hashes.fetch(ctx, b.inputs)
	var sum uint64
	for _, input := range b.inputs {
		hash := s.hashes.hashOf(ctx, input)
		if hash == "" {
			return unknown
		}
		sum += maphash.String(s.seed, hash)
	}
	return tristateOf(sum == r.logged[device].inputs)
}

func tristateOf(b bool) tristate {
	if b {
		return yes
	}
	return no
}
