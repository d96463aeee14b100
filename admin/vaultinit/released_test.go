package vaultinit_test

import (
	"regexp"
	"testing"

	"signet/admin/vaultinit"
	"signet/signer"
	"signet/testutil"
	"signet/vaultkeys"
)

var commentLine = regexp.MustCompile(`(?m)^#.*\n`)

// Run must rewrite a policy from an earlier release if, and only if, its rules differ from
// the current rules. A policy that differs only in its comments must not make a deployment
// look outdated.
func TestReleasedPoliciesAreUpdatedOnlyIfRulesDiffer(t *testing.T) {
	t.Parallel()
	defaultRing := func(c *vaultinit.Config) {
		c.Rings = []vaultkeys.RingConfig{{Name: "signet-es256", Algorithm: signer.ES256}}
	}
	for file, name := range map[string]string{
		"issuer": "signet-issuer", "keeper": "signet-keeper", "auditor": "signet-auditor", "auditor.2": "signet-auditor",
	} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			f := newFakeVault()
			mustRun(t, f, defaultRing)
			path := "sys/policies/acl/" + name
			current, _ := f.stored[path]["policy"].(string)
			released := string(testutil.ReadFile(t, "../../vaultkeys/vaultspec/testdata/released/"+file+".hcl"))
			f.stored[path]["policy"] = released

			mustRun(t, f, defaultRing)
			if commentLine.ReplaceAllString(released, "") == commentLine.ReplaceAllString(current, "") {
				wantWrites(t, f)
			} else {
				wantWrites(t, f, path)
			}

			f.stored[path]["policy"] = released + `path "transit/*" { capabilities = ["update"] }`
			mustRun(t, f, defaultRing)
			wantWrites(t, f, path)
		})
	}
}
