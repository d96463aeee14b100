package vaultinit_test

import (
	"errors"
	"strings"
	"testing"

	"signet/admin/vaultinit"
	"signet/signer"
	"signet/vaultkeys"
)

// TestDryRunShowsChanges makes four dry runs: on an empty Vault, on a complete one, after a ring was
// added to the configuration, and after somebody has changed one line of a policy in Vault.
//
// If an existing policy would change, the dry run must print the policy's name as a heading, such as
// "# ---- policy signet-issuer ----", and below the heading only the lines that would change: "-" marks a
// removed line, and "+" an added one. If only a part of a block would change, the block's first line, which
// has the path, comes before the changed lines.
func TestDryRunShowsChanges(t *testing.T) {
	t.Parallel()
	f := newFake()
	dryRun := func(change func(*vaultinit.Config)) (string, error) {
		t.Helper()
		return run(t, f, func(c *vaultinit.Config) {
			c.DryRun = true           // write nothing, and print what would be done
			c.FailIfIncomplete = true // return ErrIncomplete if anything is still to be done
			c.Brief = true            // print no advice at the end, so that the output ends with the policies
			if change != nil {
				change(c)
			}
		})
	}

	// Nobody has prepared this Vault yet.
	if _, err := dryRun(nil); !errors.Is(err, vaultinit.ErrIncomplete) {
		t.Errorf("empty Vault: error %v, want %v", err, vaultinit.ErrIncomplete)
	}

	// A real run creates everything. No policy would change after that, so a dry run must not print the
	// heading of a policy. "policy signet-issuer -" is the middle of such a heading.
	mustRun(t, f, nil)
	if out, err := dryRun(nil); err != nil || strings.Contains(out, "policy signet-issuer -") {
		t.Errorf("complete Vault: error %v, want none, and no policy:\n%s", err, out)
	}

	// The configuration gets a new ring, which is a transit key with all its versions. The policy needs
	// more lines for the new ring, and these must be printed. The lines for the ring web stay as they are,
	// and must not be printed.
	out, err := dryRun(func(c *vaultinit.Config) {
		c.Rings = append([]vaultkeys.RingConfig{{Name: "new", Algorithm: signer.EdDSA}}, c.Rings...)
	})
	if !errors.Is(err, vaultinit.ErrIncomplete) {
		t.Errorf("with a new ring: error %v, want %v", err, vaultinit.ErrIncomplete)
	}
	// changes has the lines from the policy's heading to the next empty line.
	_, changes, _ := strings.Cut(out, "# ---- policy signet-issuer ----\n")
	changes, _, _ = strings.Cut(changes, "\n\n")
	if !strings.Contains(changes, `+ path "transit/sign/new" {`) {
		t.Errorf("the path of the new ring is not among the changes:\n%s", out)
	}
	// A line that begins with "- " would be removed from the policy.
	if strings.Contains(changes, "transit/sign/web") || strings.Contains(changes, "\n- ") {
		t.Errorf("lines that stay are among the changes:\n%s", out)
	}

	// Somebody changes one line of the policy in Vault. The variable policy is the fake Vault's own map, so
	// the next dry run reads the changed text.
	policy := f.stored["sys/policies/acl/signet-issuer"]
	text, _ := policy["policy"].(string)
	policy["policy"] = strings.Replace(text, `    "hash_algorithm"       = ["sha2-256"]`, `    "hash_algorithm"       = []`, 1)
	out, err = dryRun(nil)
	const want = "# ---- policy signet-issuer ----\n" + `  path "transit/sign/web" {
-     "hash_algorithm"       = []
+     "hash_algorithm"       = ["sha2-256"]
`
	if !errors.Is(err, vaultinit.ErrIncomplete) || !strings.HasSuffix(strings.TrimSpace(out), strings.TrimSpace(want)) {
		t.Errorf("with one changed line: error %v, output\n%s\nwant\n%s", err, out, want)
	}
}
