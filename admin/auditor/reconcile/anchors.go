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

	hashed   logscan.Queue[uint64, anchoredRequest] // by signRequest.id
	unjudged int                                    // canaries whose hashes Vault could not compute
}

type anchoredRequest struct {
	signRequest

	anchors []anchor
	by      *replica
}

// anchorBatchSize is the number of requests to collect before querying Vault.
const atOnce = 512

func (a *anchors) check(r *signRequest, b *batch) {
	if len(b.anchors) == 0 || !a.cfg.isJudged(r.Time) || a.hashed.Get(r.id) != nil {
		return
	}
	texts := r.texts()
	switch {
	case !texts.isHashed():
		for _, one := range b.anchors {
			a.compare(r, b.by, &one, texts.references, one.hash)
		}
	case !a.cfg.RequireUnhashed:
		*a.hashed.Add(r.id) = anchoredRequest{signRequest: *r, anchors: b.anchors, by: b.by}
	}
}

// compare reports a canary whose reference is not want. The finding points to the canary's record,
// because earlier records were altered; the signing identity is legitimate.
func (a *anchors) compare(r *signRequest, by *replica, one *anchor, references []string, want string) {
	if one.item >= len(references) || references[one.item] == want {
		return
	}
	f := newSignatureFinding(r, one.item, BrokenAnchor, "earlier records were altered and the chain recomputed, because this canary's reference in the audit log is not the hash of the preceding record")
	f.Record = one.place.String()
	f.Replica = by.name
	f.Seq = one.seq
	a.findings.add(f)
}

// addValues adds a request's values as another audit device logged them.
func (a *anchors) addTexts(requestID uint64, texts loggedTexts) {
	if one := a.hashed.Get(requestID); one != nil {
		one.logged = append(one.logged, texts)
	}
}

// flush checks the hashed canaries signed before the given time, once enough have accumulated.
func (a *anchors) askVault(ctx context.Context, before time.Time, isEnd bool) {
	if a.hashed.Len() < atOnce && !isEnd {
		return
	}
	var all []anchoredRequest
	var hashes []string
	for id, one := a.hashed.Oldest(); one != nil && (isEnd || one.Time.Before(before)); id, one = a.hashed.Oldest() {
		all = append(all, *one)
		for _, anchor := range one.anchors {
			hashes = append(hashes, anchor.hash)
		}
		a.hashed.Delete(id)
	}
	a.hashes.learn(ctx, hashes)
	for i := range all {
		a.checkHashed(ctx, &all[i])
	}
	a.hashes.forget(hashes)
}

func (a *anchors) checkHashed(ctx context.Context, r *anchoredRequest) {
	texts := a.hashes.firstTellable(ctx, &r.signRequest)
	if texts == nil {
		a.unjudged += len(r.anchors)
		return
	}
	for _, one := range r.anchors {
		if hash := a.hashes.hashOf(ctx, one.hash); hash != "" {
			a.compare(&r.signRequest, r.by, &one, texts.references, hash)
		}
	}
}
