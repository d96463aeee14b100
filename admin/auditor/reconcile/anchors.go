package reconcile

import (
	"context"
	"time"

	"signet/admin/auditor/logscan"
)

// anchors checks that each canary in Vault's log has the hash of the record before its own. If older records are changed
// and all later ones written anew, their hashes are others.
type anchors struct {
	*shared

	hashed   logscan.Queue[uint64, anchoredRequest] // by signRequest.id
	unjudged int                                    // canaries of which Vault could not tell anything
}

type anchoredRequest struct {
	signRequest

	anchors []anchor
	by      *replica
}

// atOnce is for how many requests Vault is asked at once.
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

// compare adds a finding if the reference of a canary is not what it must be. It names the canary's record, because the
// records before that were changed. The login that had the canary signed is in order.
func (a *anchors) compare(r *signRequest, by *replica, one *anchor, references []string, want string) {
	if one.item >= len(references) || references[one.item] == want {
		return
	}
	f := newSignatureFinding(r, one.item, BrokenAnchor, "older records were changed and all later ones written anew: the reference of this canary in Vault's log is not the hash of the record before it")
	f.Record = one.place.String()
	f.Replica = by.name
	f.Seq = one.seq
	a.findings.add(f)
}

// addTexts adds the texts of a request as another audit device logged them.
func (a *anchors) addTexts(requestID uint64, texts loggedTexts) {
	if one := a.hashed.Get(requestID); one != nil {
		one.logged = append(one.logged, texts)
	}
}

// askVault checks the hashed canaries that were signed before a time, if there are enough for a question.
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
