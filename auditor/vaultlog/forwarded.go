package vaultlog

import (
	"bytes"
	"slices"
)

// adoptPrincipal gives a forwarded response that names no requester the principal of its request.
//
// Vault Enterprise logs a write that a performance standby forwards four times under one ID: the
// standby's request, the active node's request and response, and the standby's response
// (https://github.com/hashicorp/vault/pull/20733). Only the standby may know the requester, but its
// response comes last, and so counts as the duplicate.
//
// A wrong author is worse than none, so the request must be the same in more than its ID, and all of
// its copies that name a requester must agree. Only pending requests are searched, which takes no
// additional memory. The response therefore stays anonymous if the active node's clock is so far
// behind that the standby's request sorts after it.
func (r *Reader) adoptPrincipal(response *Entry) {
	pending := r.pending.Get(response.ID)
	if pending == nil || response.namesRequester() {
		return
	}

	var standby *Entry
	for _, line := range *pending {
		request := &Entry{}
		request.decodeLine(bytes.Clone(line.text)) // cannot fail: the line has been parsed before
		r.filter.classify(request)

		sameRequest := request.Operation == response.Operation && request.Path == response.Path && request.Namespace == response.Namespace
		if !sameRequest || !request.namesRequester() {
			continue
		}
		if standby != nil && !sameRequester(standby, request) {
			return
		}
		standby = request
	}

	if standby != nil {
		response.Principal, response.Policies, response.HasSignetPolicy = standby.Principal, standby.Policies, standby.HasSignetPolicy
	}
}

func (e *Entry) namesRequester() bool {
	return len(e.Policies) > 0 || e.Principal != Principal{RemoteAddress: e.RemoteAddress}
}

// sameRequester ignores the accessors, because each audit device hashes them with its own salt.
func sameRequester(a, b *Entry) bool {
	other := b.Principal
	other.Accessor = a.Accessor
	return a.Principal == other && slices.Equal(a.Policies, b.Policies)
}
