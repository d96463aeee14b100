package vaultinit_test

import (
	"strings"
	"testing"

	"signet/admin/vaultinit"
	"signet/vaultkeys/vaultapi"
)

const keyOperatorPath = "sys/policies/acl/signet-key-operator"

func dryRunForPipeline(c *vaultinit.Config) {
	c.DryRun = true
	c.FailIfIncomplete = true
}

// TestKeyOperatorPolicy: Run must leave the operators' own policy as it is, and name the rings that it lacks.
func TestKeyOperatorPolicy(t *testing.T) {
	t.Parallel()
	const web = `path "transit/keys/web" {}
path "transit/keys/web/*" {}
`
	for name, c := range map[string]struct{ policy, wantNote string }{
		"one ring":         {policy: web, wantNote: "lacks blocks for legacy:"},
		"no HMAC":          {policy: `path "transit/keys/*" {}`, wantNote: "lacks blocks for legacy:"},
		"no trim":          {policy: web + `path "transit/+/legacy" {}` + "\n" + `path "transit/keys/legacy/rotate" {}`, wantNote: "lacks blocks for legacy:"},
		"nothing":          {policy: `path "kv/*" {}`, wantNote: "lacks blocks for web, legacy:"},
		"all by wildcards": {policy: `path "transit/+/+" {}` + "\n" + `path "transit/keys/+/+" {}`},
		"all":              {policy: `path "transit/*" {}`},
		"JSON":             {policy: `{"path": {"transit/*": {"capabilities": ["read", "update"]}}}`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFake()
			f.stored[keyOperatorPath] = map[string]any{"policy": c.policy}
			out := mustRun(t, f, nil)
			if got := f.stored[keyOperatorPath]["policy"]; got != c.policy {
				t.Errorf("the operators' policy became %s", got)
			}
			if !strings.Contains(out, c.wantNote) || c.wantNote == "" && strings.Contains(out, "lacks") {
				t.Errorf("the report does not say %q:\n%s", c.wantNote, out)
			}
			mustRun(t, f, dryRunForPipeline)
		})
	}
}

// TestKeyOperatorPolicyDenied runs with the operator.hcl of 0.5.0, which may read all policies but write only
// those that it names, and with one that may not read it either.
func TestKeyOperatorPolicyDenied(t *testing.T) {
	t.Parallel()
	for _, denied := range []string{"write ", "read "} {
		f := newFake()
		f.fail[denied+keyOperatorPath] = vaultapi.ErrPermissionDenied
		out := mustRun(t, f, nil)
		if want := "not allowed  policy         signet-key-operator (your token has no right to it"; !strings.Contains(out, want) {
			t.Errorf("%s: the report does not say %q:\n%s", denied, want, out)
		}
		if len(f.writes) < len(everything)-1 {
			t.Errorf("%s: only this was written: %q", denied, f.writes)
		}
		mustRun(t, f, dryRunForPipeline)
	}
}
