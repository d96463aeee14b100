package vaultinit_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"signet/admin/vaultinit"
	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys"
	"signet/vaultkeys/vaultspec"
)

// formattingCLI is a fake Vault CLI that has the policy $POLICY, and the key "web" if $TYPE is set.
// Like the real CLI, it prints neither as plain text if the environment selects a format.
const formattingCLI = `vault() {
  case "$VAULT_FORMAT$BAO_FORMAT:$*" in
    *":read transit/keys/web") [ -n "$TYPE" ] ;;
    ":read -field=type transit/keys/web") echo "$TYPE" ;;
    ":read -field=type transit/keys/old-web") echo rsa-3072 ;;
    ":policy read signet-issuer") echo "$POLICY" ;;
    *write*) echo "wrote as $VAULT_FORMAT" ;;
    :*) echo "No value found" >&2; return 2 ;;
    *) echo '{}' ;;
  esac
}
`

func TestScriptRejectsEditedAlgorithm(t *testing.T) {
	t.Parallel()
	const ec, rsa = "ecdsa-p256", "rsa-3072"
	for name, c := range map[string]struct {
		keyType                   string
		was, now                  signer.Algorithm
		profile, narrow, rejected bool
	}{
		"unchanged":             {keyType: ec, was: signer.ES256, now: signer.ES256},
		"unchanged RSA":         {keyType: rsa, was: signer.RS256, now: signer.RS256},
		"deleted key":           {was: signer.ES256, now: signer.RS256},
		"to RSA":                {keyType: ec, was: signer.ES256, now: signer.RS256, rejected: true},
		"from RSA":              {keyType: rsa, was: signer.RS256, now: signer.ES256, rejected: true},
		"another padding":       {keyType: rsa, was: signer.RS256, now: signer.PS256, rejected: true},
		"profile key":           {keyType: rsa, was: signer.RS256, now: signer.PS256, profile: true, rejected: true},
		"--narrow-policies":     {keyType: rsa, was: signer.RS256, now: signer.PS256, narrow: true},
		"to RSA, narrowed":      {keyType: ec, was: signer.ES256, now: signer.RS256, narrow: true, rejected: true},
		"Enterprise ML-DSA":     {keyType: "ml-dsa", was: signer.MLDSA65, now: signer.MLDSA65},
		"repair for an EC key":  {keyType: ec, was: signer.RS256, now: signer.ES256},
		"repair for an RSA key": {keyType: rsa, was: signer.ES256, now: signer.RS256},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			spec := func(algorithm signer.Algorithm) vaultspec.Spec {
				s := vaultspec.Spec{Rings: []vaultkeys.RingConfig{{Name: "old-web", Algorithm: signer.PS256}}}
				key := vaultkeys.RingConfig{Name: "web", Algorithm: algorithm}
				if c.profile {
					s.JWTs = []vaultspec.JWTKey{{RingConfig: key, KIDs: map[int][]string{1: {""}}}}
				} else {
					s.Rings = append(s.Rings, key)
				}
				return s
			}
			policies, err := vaultspec.Policies(spec(c.was))
			if err != nil {
				t.Fatal(err)
			}
			script := mustRun(t, newFakeVault(), func(cfg *vaultinit.Config) {
				cfg.Conn, cfg.Spec, cfg.NarrowPolicies = nil, spec(c.now), c.narrow
			})

			cmd := exec.CommandContext(t.Context(), "sh", "-c", formattingCLI+script)
			cmd.Dir = t.TempDir()
			cmd.Env = append(os.Environ(), "VAULT_FORMAT=json", "BAO_FORMAT=yaml", "TYPE="+c.keyType, "POLICY="+policies[0].Text)
			out, err := cmd.CombinedOutput()

			t.Logf("output:\n%s", out)
			expect.Equal(t, "failed", err != nil, c.rejected)
			expect.Equal(t, "names the flag", strings.Contains(string(out), "--narrow-policies"), c.rejected && c.now == signer.PS256)
			expect.Equal(t, "writes in the administrator's format", strings.Contains(string(out), "wrote as json"), !c.rejected)
			policyFiles, _ := filepath.Glob(filepath.Join(cmd.Dir, "*.hcl"))
			expect.Equal(t, "saves policies for Terraform", len(policyFiles) > 0, !c.rejected)
		})
	}
}
