package vaultinit_test

import (
	"errors"
	"strings"
	"testing"

	"signet/admin/vaultinit"
	"signet/signer"
	"signet/vaultkeys"
)

// A dry run prints a diff, under a heading, for each policy that would change.
func TestDryRunShowsChanges(t *testing.T) {
	t.Parallel()
	f := newFakeVault()
	dryRun := func(change func(*vaultinit.Config)) (string, error) {
		t.Helper()
		return run(t, f, func(c *vaultinit.Config) {
			c.DryRun = true
			c.FailIfIncomplete = true
			c.Brief = true // so that the output ends with the diffs
			if change != nil {
				change(c)
			}
		})
	}

	if _, err := dryRun(nil); !errors.Is(err, vaultinit.ErrIncomplete) {
		t.Errorf("empty Vault: got %v, want %v", err, vaultinit.ErrIncomplete)
	}

	// After a real run, a dry run prints no policy heading.
	mustRun(t, f, nil)
	if out, err := dryRun(nil); err != nil || strings.Contains(out, "policy signet-issuer -") {
		t.Errorf("prepared Vault: got %v, want no error and no policy diff:\n%s", err, out)
	}

	// Adding a ring adds lines to the policy. The diff omits the lines for existing rings.
	out, err := dryRun(func(c *vaultinit.Config) {
		c.Rings = append([]vaultkeys.RingConfig{{Name: "new", Algorithm: signer.EdDSA}}, c.Rings...)
	})
	if !errors.Is(err, vaultinit.ErrIncomplete) {
		t.Errorf("new ring: got %v, want %v", err, vaultinit.ErrIncomplete)
	}
	_, changes, _ := strings.Cut(out, "# ---- policy signet-issuer ----\n")
	changes, _, _ = strings.Cut(changes, "\n\n")
	if !strings.Contains(changes, `+ path "transit/sign/new" {`) {
		t.Errorf("the diff lacks the new ring:\n%s", out)
	}
	if strings.Contains(changes, "transit/sign/web") || strings.Contains(changes, "\n- ") {
		t.Errorf("the diff includes unchanged lines:\n%s", out)
	}

	// If a line was edited in Vault, the diff shows it under the path of the enclosing
	// block.
	policy := f.stored["sys/policies/acl/signet-issuer"]
	text, _ := policy["policy"].(string)
	policy["policy"] = strings.Replace(text, `    "hash_algorithm"       = ["sha2-256"]`, `    "hash_algorithm"       = []`, 1)
	out, err = dryRun(nil)
	const want = "# ---- policy signet-issuer ----\n" + `  path "transit/sign/web" {
-     "hash_algorithm"       = []
+     "hash_algorithm"       = ["sha2-256"]
`
	if !errors.Is(err, vaultinit.ErrIncomplete) || !strings.HasSuffix(strings.TrimSpace(out), strings.TrimSpace(want)) {
		t.Errorf("edited line: got %v and\n%s\nwant\n%s", err, out, want)
	}
}
