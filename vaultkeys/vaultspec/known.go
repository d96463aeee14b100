package vaultspec

import "slices"

// KnownPolicies returns the policies that `signet vault init` of this or any earlier release
// writes for spec. `signet audit reconcile` compares them with the policy writes in Vault's
// audit log, which goes back to the initial setup. When you change a template, keep the old
// version in templates/released.
//
// The result excludes the [KeyOperatorPolicy], because operators maintain that policy
// themselves once it has been created.
func KnownPolicies(spec Spec) ([]Policy, error) {
	return render(spec, slices.Concat(currentTemplates, releasedTemplates)...)
}
