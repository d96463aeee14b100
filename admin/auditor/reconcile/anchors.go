package reconcile

import (
	"context"
	"time"

	"signet/admin/auditor/logscan"
)

// anchors verifies that each canary in the audit log carries the hash of the preceding record.
// That detects edits even if the rest of the chain was recomputed.
type anchors struct {
	*shared

	hashed     logscan.Queue[uint64, anchoredRequest] // by signRequest.id
	unverified int                                    // canaries whose hashes Vault could not compute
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
	texts := r.values()
	switch {
	case !texts.isHashed():
		for _, one := range b.anchors {
			a.compare(r, b.replica, &one, texts.references, one.hash)
		}
	case !a.cfg.RequireUnhashed:
		*a.hashed.Add(r.id) = anchoredRequest{signRequest: *r, anchors: b.anchors, replica: b.replica}
	}
}

// compare reports a canary whose reference is not want. The finding points to the canary's record,
// because earlier records were altered; the signing identity is legitimate.
func (a *anchors) compare(r *signRequest, rep *replica, one *anchor, references []string, want string) {
	if one.item >= len(references) || references[one.item] == want {
		return
	}
	f := newSignatureFinding(r, one.item, BrokenAnchor, "earlier records were altered and the chain recomputed, because this canary's reference in the audit log is not the hash of the preceding record")
	f.Record = one.location.String()
	f.Replica = rep.name
	f.Seq = one.seq
	a.findings.add(f)
}

// addValues adds a request's values as another audit device logged them.
func (a *anchors) addValues(requestID uint64, texts loggedValues) {
	if one := a.hashed.Get(requestID); one != nil {
		one.logged = append(one.logged, texts)
	}
}

// flush checks the hashed canaries signed before the given time, once enough have accumulated.
func (a *anchors) flush(ctx context.Context, before time.Time, final bool) {
	if a.hashed.Len() < anchorBatchSize && !final {
		return
	}
	var all []anchoredRequest
	var hashes []string
	for id, one := a.hashed.Oldest(); one != nil && (final || one.Time.Before(before)); id, one = a.hashed.Oldest() {
		all = append(all, *one)
		for _, anchor := range one.anchors {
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
	texts := a.hashes.firstResolvable(ctx, &r.signRequest)
	if texts == nil {
		a.unverified += len(r.anchors)
		return
	}
	for _, one := range r.anchors {
		if hash := a.hashes.hashOf(ctx, one.hash); hash != "" {
			a.compare(&r.signRequest, r.replica, &one, texts.references, hash)
		}
	}
}
