package reconcile

import (
	"context"

	"signet/auditor/records"
)

// A weakPair is a Vault request that matches only a derivation record or an incomplete
// batch. Anyone with write access to the records could forge such a match for any request.
// Weak pairs are therefore evaluated at the end of the run, once each replica's addresses
// and identities are known.
type weakPair struct {
	request *signRequest
	batch   batch
}

// strayIntents are intent records of one batch that no outcome record followed. Either the process
// died, or the records are out of order and the outcome was read first.
type strayIntents struct {
	last     records.Link
	firstSeq uint64
	count    int
	inputs   uint64 // see batch.inputs
	key      string
	version  int
}

func newStrayIntents(b *batch) strayIntents {
	return strayIntents{
		last:     b.head.link,
		firstSeq: b.firstSeq,
		count:    len(b.intents),
		inputs:   b.inputs,
		key:      b.key,
		version:  b.version,
	}
}

// addTo adds the records' values to b, and returns how many intent records b then has.
func (stray strayIntents) addTo(b *batch) (recorded int) {
	if len(b.intents) == 0 {
		b.key, b.version = stray.key, stray.version
	}
	b.inputs += stray.inputs
	return len(b.intents) + stray.count
}

// evaluateWeakPairs evaluates every [weakPair]. All records must have been read, because until
// then the chain of a record that is out of order is only a guess.
func (s *signatures) evaluateWeakPairs(ctx context.Context) {
	strays := map[records.Link]strayIntents{} // by the place of the batch's first record
	for _, stray := range s.unmatched.strays {
		name := stray.last.At(stray.firstSeq)
		stray.count += strays[name].count
		stray.inputs += strays[name].inputs
		strays[name] = stray
	}

	for i := range s.weakPairs {
		s.evaluateWeak(ctx, s.weakPairs[i].request, &s.weakPairs[i].batch, strays)
	}
}

// evaluateWeak evaluates a [weakPair]. The pair's record explains the request only if the
// request came from the replica's address and used one of Signet's identities.
//
// A derivation may come from any address if the replica's own head covers its record, because
// behind several proxies each connection can have another address. Such a record is "attested".
//
// Any other pair has a batch whose first intent records were missing when it was read. The first
// case that applies decides:
//
//  1. The replica did not send the request, judging by its identity, address and Vault token. The
//     request is evaluated as if no record matched it.
//  2. Only the token is unknown, and the replica's records begin at about that time: inconclusive.
//  3. The missing records were only out of order, and are among strays: the batch is compared with
//     the request like any other.
//  4. The provided records begin inside the batch: the batch explains the request, and [heads]
//     decides whether the records are authentic.
//  5. The missing records may be in an older file, in a batch that was dropped to save memory, or
//     in a gap of the records: inconclusive.
//  6. Nothing accounts for the missing records: their signatures are undeclared.
func (s *signatures) evaluateWeak(ctx context.Context, r *signRequest, b *batch, strays map[records.Link]strayIntents) {
	attested := b.derivation && b.outcome.IsAttested()
	fromReplica := s.cfg.isOwn(&r.Principal) && (attested || b.replica.isAt(r.RemoteAddress))
	if b.derivation {
		s.evaluateDerivation(ctx, r, b, fromReplica)
		return
	}

	ownToken := b.replica.tokens[r.Token()]
	atStart := b.startsInOlderFile && r.Time.Sub(b.replica.begin()) < s.cfg.Margin
	if !fromReplica || (!ownToken && !atStart) {
		s.evaluateUnexplained(ctx, r)
		return
	}

	s.count(r)
	if !ownToken { // the replica may have replaced the token right after this request
		r.reported = true
		s.findings.aggregateRequest(NotEvaluated, &r.loggedRequest, r.numSignatures, noProvidedRecord+"their batch begins before the records of "+b.replica.name)
		return
	}

	name := b.outcome.At(b.firstSeq)
	if last := s.heads.unpaired[r.head]; r.hasHead() && last != nil && last.replica == b.replica {
		name = last.link.At(b.firstSeq) // a gap may separate the intent records from their outcome
	}
	recorded := strays[name].addTo(b)
	delete(strays, name)
	if recorded >= r.numInputs { // the batch is whole after all
		s.compareBatch(r, b, recorded)
		return
	}

	if b.isAtStart(r, s.cfg.Margin) {
		s.heads.require(r)
		if len(b.intents) == 0 {
			r.atStart = b.outcome
		}
		return
	}

	r.reported = true
	undeclared := min(r.numInputs-recorded, r.numSignatures)
	if b.startsInOlderFile || s.followsDroppedBatch(r) {
		s.findings.aggregateRequest(NotEvaluated, &r.loggedRequest, undeclared, noProvidedRecord+"only the outcome of their batch was found in the records of "+b.replica.name)
		return
	}
	if gapDescription := b.replica.gapIn(r.Time, r.Time, s.cfg.Margin); gapDescription != "" {
		s.findings.aggregateRequest(NotEvaluated, &r.loggedRequest, undeclared, noProvidedRecord+gapDescription)
		return
	}
	s.findings.addSignatures(r, undeclared, UndeclaredSignature, "the intent record for this signature is missing from the replica's hash chain")
}
