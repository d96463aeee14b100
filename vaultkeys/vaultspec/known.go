package vaultspec

import "slices"

// KnownPolicies returns every policy that `signet vault init` may have written for this
// deployment. `signet audit reconcile` compares them with every policy write in Vault's
// audit log, which goes back to the initial setup. Earlier policies never allow more than
// those that [Policies] returns, but they may differ in two ways:
//
//   - They may lack rings and JWT keys that were added later; see [earlierLists].
//   - They may have the text of an earlier release. When you change a template, keep
//     the old version in templates/released.
//
// The result excludes the [KeyOperatorPolicy], because operators maintain that policy
// themselves once it has been created.
func KnownPolicies(spec Spec) (all []Policy, err error) {
	for _, rings := range earlierLists(spec.Rings) {
		for _, jwts := range append(earlierLists(spec.JWTs), nil) {
			earlier := spec
			earlier.Rings = rings
			earlier.JWTs = jwts
			policies, err := render(earlier, slices.Concat(currentTemplates, equivalentTemplates, outdatedTemplates)...)
			if err != nil {
				return nil, err
			}
			all = append(all, policies...)
		}
	}
	return all, nil
}

// earlierLists returns the given list together with the nonempty earlier versions that it
// may have grown from. It assumes that operators added either any number of elements at one
// end, or a single element in the middle. Trying all subsets would be too costly, because
// the auditor needs one Vault request to hash each resulting policy.
func earlierLists[T any](list []T) (all [][]T) {
	if len(list) > 0 {
		all = append(all, list)
	}
	for i := len(list) - 1; i > 0; i-- {
		all = append(all, list[:i], list[i:])
		if i < len(list)-1 {
			all = append(all, slices.Concat(list[:i], list[i+1:]))
		}
	}
	return all
}
