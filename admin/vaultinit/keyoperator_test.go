package vaultinit_test

import (
	"strings"
	"testing"

	"signet/admin/vaultinit"
	"signet/vaultkeys/vaultapi"
)

const keyOperatorPath = "sys/policies/acl/signet-key-operator"

func strictDryRun(c *vaultinit.Config) {
	c.DryRun = true
	c.FailIfIncomplete = true
}

// Run must not overwrite the key operator policy, but must report the rings that the policy
// does not cover.
func TestKeyOperatorPolicy(t *testing.T) {
	t.Parallel()
	const web = `path "transit/keys/web" {}
path "transit/keys/web/*" {}
`
	for name, c := range map[string]struct{ policy, wantNote string }{
		"covers one ring":         {policy: web, wantNote: "lacks rules for legacy:"},
		"no HMAC rule":            {policy: `path "transit/keys/*" {}`, wantNote: "lacks rules for legacy:"},
		"no trim rule":            {policy: web + `path "transit/+/legacy" {}` + "\n" + `path "transit/keys/legacy/rotate" {}`, wantNote: "lacks rules for legacy:"},
		"covers no rings":         {policy: `path "kv/*" {}`, wantNote: "lacks rules for web, legacy:"},
		"wildcards":               {policy: `path "transit/+/+" {}` + "\n" + `path "transit/keys/+/+" {}`},
		"covers the whole engine": {policy: `path "transit/*" {}`},
		"JSON policy":             {policy: `{"path": {"transit/*": {"capabilities": ["read", "update"]}}}`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFakeVault()
			f.stored[keyOperatorPath] = map[string]any{"policy": c.policy}
			out := mustRun(t, f, nil)
			if got := f.stored[keyOperatorPath]["policy"]; got != c.policy {
				t.Errorf("the policy was overwritten with %s", got)
			}
			if !strings.Contains(out, c.wantNote) || c.wantNote == "" && strings.Contains(out, "lacks") {
				t.Errorf("the report lacks %q:\n%s", c.wantNote, out)
			}
			mustRun(t, f, strictDryRun)
		})
	}
}

// Run must succeed without access to the key operator policy. A token that uses
// operator.hcl from release 0.5.0 cannot write that policy, and other tokens might not even
// be able to read it.
func TestKeyOperatorPolicyDenied(t *testing.T) {
	t.Parallel()
	for _, deniedOp := range []string{"write ", "read "} {
		f := newFakeVault()
		f.fail[deniedOp+keyOperatorPath] = vaultapi.ErrPermissionDenied
		out := mustRun(t, f, nil)
		if want := "not allowed  policy         signet-key-operator (permission denied"; !strings.Contains(out, want) {
			t.Errorf("%s: the report lacks %q:\n%s", deniedOp, want, out)
		}
		if len(f.writes) < len(allResources)-1 {
			t.Errorf("%s: too few writes: %q", deniedOp, f.writes)
		}
		mustRun(t, f, strictDryRun)
	}
}
