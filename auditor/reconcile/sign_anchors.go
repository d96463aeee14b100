package reconcile

import (
	"context"
	"hash/maphash"
	"slices"
	"time"

	"signet/auditor/logscan"
	"signet/auditor/records"
)

// anchors verifies the anchors in Vault's audit log. An anchor is the hash of the record
// that precedes a canary. The replica sends this hash to Vault as the canary's reference.
// Only requests without a head are checked, such as those in logs from before 0.14.0. An
// anchor can reveal an edit, but cannot rule one out, because the records themselves say which
// requests are canaries.
type anchors struct {
	cfg      *Config
	hashes   *hashCache
	findings *findings
	seed     maphash.Seed

	// hashed holds the requests whose references were logged as hashes, keyed by
	// signRequest.id. Checking them requires a call to Vault.
	hashed logscan.Queue[uint64, anchoredRequest]

	checked, unchecked int
	// failure counts the anchors that are unchecked because a request to Vault failed. It is
	// one finding with one ID, so that an auditor can accept it if Vault is gone.
	failure *Finding
	// replaced counts the hashed anchors that heads make unnecessary; see finish.
	replaced *Finding
}

type anchoredRequest struct {
	signRequest

	anchors []anchor
	replica *replica
}

// anchorBatchSize is the number of requests to collect before querying Vault.
const anchorBatchSize = 512

// check checks the anchors of b if they cover records of the audit period. That includes a
// replica's first anchors after the period.
func (a *anchors) check(r *signRequest, b *batch) {
	if len(b.anchors) == 0 || a.hashed.Get(r.id) != nil {
		return
	}

	from := earlier(r.Time, later(b.replica.begin(), b.replica.anchoredAt))
	b.replica.anchoredAt = r.Time
	values := r.values()
	switch {
	case !a.cfg.overlapsPeriod(from, r.Time):
	case r.hasHead():
		if values.hashed {
			a.replaced = countAnchors(a.replaced, r, len(b.anchors))
		}
	case !values.hashed:
		for _, canary := range b.anchors {
			a.compare(r, b.replica, &canary, values.references, canary.hash)
		}
	default:
		*a.hashed.Add(r.id) = anchoredRequest{signRequest: *r, anchors: b.anchors, replica: b.replica}
	}
}

// compare reports a finding if the canary's logged reference is not the expected hash. The
// finding points to the canary's record, because a mismatch means that earlier records were
// altered, not that the signing identity is at fault.
func (a *anchors) compare(r *signRequest, rep *replica, canary *anchor, references []uint64, want string) {
	a.checked++
	if canary.item < len(references) && references[canary.item] == maphash.String(a.seed, want) {
		rep.confirm(a.cfg, canary.seq, canary.at, r.Time)
		return
	}
	f := newSignatureFinding(r, canary.item, BrokenAnchor, "the hash that this canary (test signature) left in Vault's audit log is not the hash of the preceding record, so earlier records were altered and the hash chain was recomputed")
	f.Record = canary.location.String()
	f.Replica = rep.name
	f.Seq = canary.seq
	a.findings.keep(f)
}

// addValues adds the values that another audit device logged for a queued request.
func (a *anchors) addValues(requestID uint64, values loggedValues) {
	if request := a.hashed.Get(requestID); request != nil {
		request.logged = append(request.logged, values)
	}
}

// flush checks the queued canaries that were signed before the given time. It does nothing
// until anchorBatchSize requests have accumulated. If final is true, it checks all queued
// canaries immediately.
func (a *anchors) flush(ctx context.Context, before time.Time, final bool) {
	if a.hashed.Len() < anchorBatchSize && !final {
		return
	}

	var all []anchoredRequest
	var hashes []string
	for id, request := a.hashed.Oldest(); request != nil && (final || request.Time.Before(before)); id, request = a.hashed.Oldest() {
		all = append(all, *request)
		for _, anchor := range request.anchors {
			hashes = append(hashes, anchor.hash)
		}
		a.hashed.Delete(id)
	}

	a.hashes.fetch(ctx, hashes)
	for i := range all {
		a.checkHashed(ctx, &all[i])
	}
	a.hashes.forget(hashes)
}

func (a *anchors) checkHashed(ctx context.Context, r *anchoredRequest) {
	device := slices.IndexFunc(r.logged, func(v loggedValues) bool { return a.hashes.canResolve(ctx, r.Time, v.salt) })
	if device >= 0 { // so Vault has not failed, and flush has fetched every hash
		for _, canary := range r.anchors {
			a.compare(&r.signRequest, r.replica, &canary, r.logged[device].references, a.hashes.hashOf(ctx, canary.hash))
		}
		return
	}
	a.unchecked += len(r.anchors)
	if a.hashes.vaultErr != nil {
		a.failure = countAnchors(a.failure, &r.signRequest, len(r.anchors))
	}
}

// countAnchors adds n anchors of r to f, which it creates if necessary.
func countAnchors(f *Finding, r *signRequest, n int) *Finding {
	if f == nil {
		f = &Finding{Kind: NotEvaluated, Time: r.Time, Log: r.String(), RequestID: anchorsPrefix + r.ID}
	}
	f.Count += n
	f.Last = r.Time.UTC()
	return f
}

// finish checks the remaining anchors. Broken access to Vault is a finding even if heads have
// replaced them all, because a job whose token has expired would otherwise skip the other checks
// that need Vault, night after night.
func (a *anchors) finish(ctx context.Context) {
	a.flush(ctx, records.Forever, true)
	switch {
	case a.failure != nil:
		a.failure.Description = "the records could not be checked for later edits, because " + a.hashes.unresolvedReason()
		a.findings.keep(a.failure)
	case a.replaced != nil && !a.cfg.Quick && a.hashes.isBroken(ctx):
		a.replaced.Description = "the checks that need Vault were skipped, because " + a.hashes.unresolvedReason()
		a.findings.keep(a.replaced)
	}
}
