package vaultinit_test

import (
	"strings"
	"testing"

	"signet/admin/vaultinit"
	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys"
	"signet/vaultkeys/vaultapi"
	"signet/vaultkeys/vaultspec"
)

const keyOperatorPath = "sys/policies/acl/signet-key-operator"

func strictDryRun(c *vaultinit.Config) {
	c.DryRun = true
	c.FailIfIncomplete = true
}

// Run must not overwrite an edited key operator policy, but must report the rings that the policy
// does not cover.
func TestKeyOperatorPolicy(t *testing.T) {
	t.Parallel()
	const log = `path "signet-revocations/*" {}` + "\n"
	const web = log + `path "transit/keys/web" {}
path "transit/keys/web/*" {}
`

	for name, c := range map[string]struct{ policy, wantNote string }{
		"covers one ring":         {policy: web, wantNote: "lacks rules for legacy:"},
		"no HMAC rule":            {policy: log + `path "transit/keys/*" {}`, wantNote: "lacks rules for legacy:"},
		"no trim rule":            {policy: web + `path "transit/+/legacy" {}` + "\n" + `path "transit/keys/legacy/rotate" {}`, wantNote: "lacks rules for legacy:"},
		"covers no rings":         {policy: log + `path "kv/*" {}`, wantNote: "lacks rules for web, legacy:"},
		"wildcards":               {policy: log + `path "transit/+/+" {}` + "\n" + `path "transit/keys/+/+" {}`},
		"covers the whole engine": {policy: log + `path "transit/*" {}`},
		"no revocation log":       {policy: `path "transit/*" {}`, wantNote: "lacks rules for the revocation log:"},
		"JSON policy":             {policy: `{"path": {"transit/*": {"capabilities": ["read", "update"]}}}`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFakeVault()
			f.stored[keyOperatorPath] = map[string]any{"policy": c.policy}
			out, err := run(t, f, nil)
			expect.Equal(t, "failed", err != nil, strings.Contains(c.wantNote, "legacy"))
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

// Run must succeed without access to the key operator policy. The service does not need
// that policy, so a token may be unable to write it, or even to read it.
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

// withRings configures rings by name. A name that starts with "hs" is an HS256 ring.
func withRings(names string) func(*vaultinit.Config) {
	return func(c *vaultinit.Config) {
		c.NarrowPolicies = true
		c.Rings = nil
		for name := range strings.FieldsSeq(names) {
			ring := vaultkeys.RingConfig{Name: name, Algorithm: signer.ES256}
			if strings.HasPrefix(name, "hs") {
				ring.Algorithm = signer.HS256
			}
			c.Rings = append(c.Rings, ring)
		}
	}
}

func TestKeyOperatorPolicyGrowsWithNewRings(t *testing.T) {
	t.Parallel()
	add := func(text string) func(string) string { return func(policy string) string { return policy + text } }
	deny := func(path string) func(string) string {
		return add("\npath \"" + path + "\" {\n  capabilities = [\"deny\"]\n}\n")
	}
	replace := func(old, replacement string) func(string) string {
		return func(policy string) string { return strings.ReplaceAll(policy, old, replacement) }
	}
	for name, c := range map[string]struct {
		before []string // the rings of each earlier run
		edit   func(policy string) string
		rings  string
		lacks  string // empty if the policy must grow
	}{
		"new ring":           {before: []string{"a"}, edit: add(""), rings: "a b"},
		"two new rings":      {before: []string{"a"}, edit: add(""), rings: "hs a b"},
		"second addition":    {before: []string{"a", "a b"}, edit: add(""), rings: "b a c"},
		"removed rings":      {before: []string{"a hs c", "c"}, edit: add(""), rings: "c b"},
		"comment":            {before: []string{"a"}, edit: add("# Approved in CHG-1234."), rings: "a b"},
		"added rule":         {before: []string{"a"}, edit: add("\npath \"kv/runbook\" {}\n"), rings: "a b", lacks: "b"},
		"denied other ring":  {before: []string{"a"}, edit: deny("transit/keys/c"), rings: "a b", lacks: "b"},
		"changed rule":       {before: []string{"a"}, edit: replace(`["read"]`, `["read", "list"]`), rings: "a b", lacks: "b"},
		"edited former ring": {before: []string{"a c", "a"}, edit: replace("keys/c/trim", "keys/c/*"), rings: "a b", lacks: "b"},
		"existing key": {
			before: []string{"a c"}, edit: replace("keys/c", "keys/former"), rings: "a c", lacks: "c",
		},
		"existing key and a new ring": {
			before: []string{"a c"}, edit: replace("keys/c", "keys/former"), rings: "a c b", lacks: "c, b",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFakeVault()
			stored := func() string { text, _ := f.stored[keyOperatorPath]["policy"].(string); return text }
			for _, rings := range c.before {
				mustRun(t, f, withRings(rings))
			}
			edited := c.edit(stored())
			f.stored[keyOperatorPath]["policy"] = edited

			out, err := run(t, f, withRings(c.rings))
			expect.Equal(t, "failed", err != nil, strings.Contains(c.lacks, "b")) // only b is new
			if c.lacks != "" {
				if stored() != edited || !strings.Contains(out, "lacks rules for "+c.lacks+":") {
					t.Errorf("want an unchanged policy that lacks rules for %s, got:\n%s\n%s", c.lacks, out, stored())
				}
				return
			}
			if !strings.HasPrefix(stored(), strings.TrimSpace(edited)) {
				t.Errorf("the earlier text was not kept:\n%s", stored())
			}
			if out := mustRun(t, f, withRings(c.rings)); strings.Contains(out, "lacks") {
				t.Errorf("the policy does not cover every ring:\n%s", out)
			}
			wantWrites(t, f)
		})
	}
}

// On OpenBao, a write would make an expiring policy permanent, and fail for one with check-and-set.
func TestKeyOperatorPolicyKeepsItsRestrictions(t *testing.T) {
	t.Parallel()
	for field, value := range map[string]any{"expiration": "2030-01-01T00:00:00Z", "cas_required": true} {
		t.Run(field, func(t *testing.T) {
			t.Parallel()
			f := newFakeVault()
			mustRun(t, f, withRings("a"))
			f.stored[keyOperatorPath][field] = value
			before := f.stored[keyOperatorPath]["policy"]
			out, err := run(t, f, withRings("a b"))
			wantError(t, err, "cannot revoke the keys of b")
			if f.stored[keyOperatorPath]["policy"] != before || !strings.Contains(out, "lacks rules for b:") {
				t.Errorf("want an unchanged policy that lacks rules for b, got:\n%s", out)
			}
		})
	}
}

func TestKeyOperatorAdvice(t *testing.T) {
	t.Parallel()
	spec := vaultspec.Spec{Name: "signet", Mount: "transit", RevocationLog: "signet-revocations/data/log", Rings: twoRings}

	for name, c := range map[string]struct {
		policy string
		err    error
		want   string
	}{
		"complete":          {policy: `path "transit/*" {}` + "\n" + `path "signet-revocations/*" {}`},
		"no revocation log": {policy: `path "transit/*" {}`, want: "signet-key-operator lacks rules for the revocation log,"},
		"unreadable":        {policy: `path "transit/*" {}`, err: vaultapi.ErrPermissionDenied},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFakeVault()
			f.stored[keyOperatorPath] = map[string]any{"policy": c.policy}
			f.fail["read "+keyOperatorPath] = c.err

			got := vaultinit.KeyOperatorAdvice(t.Context(), f, spec)

			if !strings.Contains(got, c.want) || (c.want == "" && got != "") {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
