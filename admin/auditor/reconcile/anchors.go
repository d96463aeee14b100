package reconcile

import (
	"context"
	"time"

	"signet/admin/auditor/logscan"
)

// anchors verifies the anchors in Vault's audit log. An anchor is the hash of the record
// that precedes a canary. The replica sends this hash to Vault as the canary's reference.
// Checking anchors detects edited records even if the rest of the hash chain was
// recomputed.
type anchors struct {
	cfg      *Config
	hashes   *hashCache
	findings *findings

	// hashed holds the requests whose references were logged as hashes, keyed by
	// signRequest.id. Checking them requires a call to Vault.
	hashed     logscan.Queue[uint64, anchoredRequest]
	unverified int // canaries whose hashes Vault could not compute
}

type anchoredRequest struct {
	signRequest

	anchors []anchor
	replica *replica
}

// anchorBatchSize is the number of requests to collect before querying Vault.
const anchorBatchSize = 512

func (a *anchors) check(r *signRequest, b *batch) {
	if len(b.anchors) == 0 || !a.cfg.inPeriod(r.Time) || a.hashed.Get(r.id) != nil {
		return
	}
	values := r.values()
	switch {
	case !values.isHashed():
		for _, canary := range b.anchors {
			a.compare(r, b.replica, &canary, values.references, canary.hash)
		}
	case !a.cfg.RequireUnhashed:
		*a.hashed.Add(r.id) = anchoredRequest{signRequest: *r, anchors: b.anchors, replica: b.replica}
	}
}

// compare reports a finding if the canary's logged reference is not the expected hash. The
// finding points to the canary's record, because a mismatch means that earlier records were
// altered, not that the signing identity is at fault.
func (a *anchors) compare(r *signRequest, rep *replica, canary *anchor, references []string, want string) {
	if canary.item >= len(references) || references[canary.item] == want {
		return
	}
	f := newSignatureFinding(r, canary.item, BrokenAnchor, "the hash that this canary (test signature) left in Vault's audit log is not the hash of the preceding record, so earlier records were altered and the hash chain was recomputed")
	f.Record = canary.location.String()
	f.Replica = rep.name
	f.Seq = canary.seq
	a.findings.add(f)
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
	values := a.hashes.firstResolvable(ctx, &r.signRequest)
	if values == nil {
		a.unverified += len(r.anchors)
		return
	}
	for _, canary := range r.anchors {
		if hash := a.hashes.hashOf(ctx, canary.hash); hash != "" {
			a.compare(&r.signRequest, r.replica, &canary, values.references, hash)
		}
	}
}
