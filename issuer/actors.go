package issuer

import (
	"cmp"
	"encoding/json"
	"fmt"
	"iter"

	"signet/internal/jws"
	"signet/internal/strictjson"
)

// This file reads and extends the act claim (RFC 8693 section 4.1), in which each actor holds the one
// before it. The outer actors are Signet's clients. An identity provider's actors follow them, and
// the first of those has an iss.

// maxDelegationDepth limits how many services may exchange a user's token in succession.
const maxDelegationDepth = 8

// addActor returns an act claim that names the client. priorAct is nil if the subject token has none.
func addActor(clientID string, priorAct json.RawMessage) (json.RawMessage, error) {
	act := strictjson.AppendString([]byte(`{"sub":`), clientID)
	if priorAct != nil {
		act = fmt.Appendf(act, `,"act":%s`, priorAct)
	}
	act = append(act, '}')

	if len(actorNames(act, false)) > maxDelegationDepth {
		return nil, Reject(InvalidRequest, "the subject token has already been exchanged %d times; check for a loop between services", maxDelegationDepth)
	}
	if strictjson.Check(act, jws.MaxDepth-1) != nil { // the token's claims are one more level
		return nil, Reject(InvalidRequest, "the subject token's act claim is nested too deeply to name another actor")
	}
	return act, nil
}

// actorNames returns the IDs of the clients in an act claim, or with fromProvider set, the names of
// the identity provider's actors. The most recent actor comes first.
func actorNames(act json.RawMessage, fromProvider bool) (names []string) {
	foreign := false
	for members := range actors(act) {
		foreign = foreign || strictjson.LookupString(members, "iss") != ""
		if foreign == fromProvider {
			names = append(names, cmp.Or(strictjson.LookupString(members, "sub"), strictjson.LookupString(members, "client_id"), "unnamed"))
		}
	}
	return names
}

// actors yields the members of each actor in an act claim.
func actors(act json.RawMessage) iter.Seq[[]strictjson.Member] {
	return func(yield func([]strictjson.Member) bool) {
		for act != nil {
			members, err := strictjson.Split(act)
			if err != nil || !yield(members) {
				return
			}
			act = nil
			jws.Decode(members, map[string]any{"act": &act})
		}
	}
}
