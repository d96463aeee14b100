package reconcile

import (
	"fmt"
	"slices"

	"signet/signer"
	"signet/vaultkeys"
	"signet/vaultkeys/vaultspec"
)

// maxArrangements bounds the search for a policy's text. Vault logs only the hash of the
// text, so each candidate costs one hash request, and an arrangement yields one candidate
// for each template in [vaultspec.KnownPolicies]. The limit covers every arrangement of five
// rings, or of four rings and two JWT keys.
const maxArrangements = 1000

// A signingKey is a ring or a JWT key, reduced to what determines its rules in a policy.
type signingKey struct {
	name      string
	algorithm signer.Algorithm
}

// An arrangement is the list of rings and the list of JWT keys in some version of
// signet.yaml. A policy names the keys in the order of these lists.
type arrangement struct{ rings, jwts []signingKey }

func arrangementOf(spec *vaultspec.Spec) (a arrangement) {
	for i := range spec.Rings {
		a.rings = append(a.rings, signingKey{spec.Rings[i].Name, spec.Rings[i].Algorithm})
	}
	for i := range spec.JWTs {
		a.jwts = append(a.jwts, signingKey{spec.JWTs[i].Name, spec.JWTs[i].Algorithm})
	}
	return a
}

// policies returns the policies that any release writes for spec with a's keys.
func (a arrangement) policies(spec vaultspec.Spec) ([]vaultspec.Policy, error) {
	spec.Rings, spec.JWTs = nil, nil
	for _, k := range a.rings {
		spec.Rings = append(spec.Rings, vaultkeys.RingConfig{Name: k.name, Algorithm: k.algorithm})
	}
	for _, k := range a.jwts {
		spec.JWTs = append(spec.JWTs, vaultspec.JWTKey{RingConfig: vaultkeys.RingConfig{Name: k.name, Algorithm: k.algorithm}})
	}
	return vaultspec.KnownPolicies(spec)
}

func (a arrangement) keys() []signingKey { return slices.Concat(a.rings, a.jwts) }

// earlier returns the arrangements that may have preceded a, given the keys that have since
// been removed. It starts with a and the lists that it may have grown from, and continues
// with those that need the fewest edits. The complete result is false if the list was cut
// off at maxArrangements.
func (a arrangement) earlier(removed []signingKey) (all []arrangement, complete bool) {
	seen := map[string]bool{}
	// add reports whether there was room for next.
	add := func(next arrangement) bool {
		id := fmt.Sprint(next)
		if len(next.rings) == 0 || seen[id] {
			return true
		}
		if len(all) == maxArrangements {
			return false
		}
		seen[id] = true
		all = append(all, next)
		return true
	}

	for _, rings := range shorterLists(a.rings) {
		for _, jwts := range shorterLists(a.jwts) {
			if !add(arrangement{rings, jwts}) {
				return all, false
			}
		}
	}

	for i := 0; i < len(all); i++ { // a breadth-first search, for which all is the queue
		from := all[i]
		absent := slices.DeleteFunc(slices.Clone(removed), func(k signingKey) bool {
			return slices.ContainsFunc(from.keys(), func(present signingKey) bool { return present.name == k.name })
		})
		for _, rings := range editedLists(from.rings, absent) {
			if !add(arrangement{rings, from.jwts}) {
				return all, false
			}
		}
		for _, jwts := range editedLists(from.jwts, absent) {
			if !add(arrangement{from.rings, jwts}) {
				return all, false
			}
		}
	}
	return all, true
}

// shorterLists returns list and the lists that it may have grown from by any number of
// additions at one end, or by a single addition in the middle. For example, ABCD may have grown
// from AB, CD or ABD, but not from AD.
func shorterLists(list []signingKey) [][]signingKey {
	all := [][]signingKey{list, nil}
	for i := len(list) - 1; i > 0; i-- {
		all = append(all, list[:i], list[i:], slices.Concat(list[:i], list[i+1:]))
	}
	return all
}

// editedLists returns the lists that result from inserting one of the absent keys into
// list, or from deleting or moving one of its keys.
func editedLists(list, absent []signingKey) (all [][]signingKey) {
	insert := func(list []signingKey, k signingKey) {
		for i := range len(list) + 1 {
			all = append(all, slices.Concat(list[:i], []signingKey{k}, list[i:]))
		}
	}
	for _, k := range absent {
		insert(list, k)
	}
	for i, k := range list {
		others := slices.Concat(list[:i], list[i+1:])
		all = append(all, others)
		insert(others, k)
	}
	return all
}
