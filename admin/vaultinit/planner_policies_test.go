package vaultinit_test

import (
	"crypto/rand"
	"crypto/rsa"
	"regexp"
	"slices"
	"strings"
	"testing"

	"signet/admin/vaultinit"
	"signet/signer"
	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/pemtest"
	"signet/vaultkeys"
	"signet/vaultkeys/vaultspec"
)

func withRingAlgorithm(algorithm signer.Algorithm) func(*vaultinit.Config) {
	return func(c *vaultinit.Config) {
		c.Rings = []vaultkeys.RingConfig{{Name: "tokens", Algorithm: algorithm}}
	}
}

func TestEditedAlgorithmIsRejected(t *testing.T) {
	t.Parallel()
	const comment = "# Ring tokens: RS256."
	for name, c := range map[string]struct {
		algorithm        signer.Algorithm
		old, edited      string // in the stored policy
		narrow, keyIsNew bool
		rejected         bool
	}{
		"unchanged":         {algorithm: signer.RS256},
		"padding":           {algorithm: signer.PS256, rejected: true},
		"hash":              {algorithm: signer.RS384, rejected: true},
		"released comment":  {algorithm: signer.PS256, old: comment, edited: "# Behind jwts: tokens: RS256.", rejected: true},
		"carriage returns":  {algorithm: signer.PS256, old: "\n", edited: "\r\n", rejected: true},
		"--narrow-policies": {algorithm: signer.PS256, narrow: true},
		"deleted key":       {algorithm: signer.PS256, keyIsNew: true},
		"edited rule":       {algorithm: signer.RS256, old: `"pkcs1v15"`, edited: `"pss"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFakeVault()
			mustRun(t, f, withRingAlgorithm(signer.RS256))
			stored := f.stored["sys/policies/acl/signet-issuer"]
			text, _ := stored["policy"].(string)
			if !strings.Contains(text, c.old) {
				t.Fatalf("the policy lacks %q:\n%s", c.old, text)
			}
			stored["policy"] = strings.ReplaceAll(text, c.old, c.edited)
			if c.keyIsNew {
				delete(f.stored, "transit/keys/tokens")
			}

			_, err := run(t, f, func(cfg *vaultinit.Config) {
				withRingAlgorithm(c.algorithm)(cfg)
				cfg.NarrowPolicies = c.narrow
			})
			if !c.rejected {
				if err != nil {
					t.Error(err)
				}
				return
			}
			if want := "tokens would change from RS256 to " + string(c.algorithm); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
			wantWrites(t, f)
		})
	}
}

func TestEditedAlgorithmOfJWTProfileIsRejected(t *testing.T) {
	t.Parallel()
	withProfile := func(algorithm signer.Algorithm) func(*vaultinit.Config) {
		return func(c *vaultinit.Config) {
			c.JWTs = vaultspec.KeysOf([]signer.Profile{{Name: "a", Key: "okta", Version: 1, Algorithm: algorithm}})
		}
	}
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	version := map[string]any{"public_key": pemtest.Public(t, key.Public()), "creation_time": "2026-03-01T12:00:00Z"}
	f := newFakeVault()
	mustRun(t, f, nil)
	f.stored["transit/keys/okta"] = map[string]any{"type": "rsa-2048", "latest_version": 1, "keys": map[string]any{"1": version}}
	mustRun(t, f, withProfile(signer.PS256))

	const want = "okta would change from PS256 to RS256"
	if _, err := run(t, f, withProfile(signer.RS256)); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

// Run must bring a policy that an earlier release stored in Vault up to date.
func TestReleasedPoliciesAreUpdated(t *testing.T) {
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
			current := f.stored[path]["policy"]
			f.stored[path]["policy"] = string(testutil.ReadFile(t, "../../vaultkeys/vaultspec/testdata/released/"+file+".hcl"))

			mustRun(t, f, defaultRing)
			wantWrites(t, f, path)
			if got := f.stored[path]["policy"]; got != current {
				t.Errorf("got policy\n%s\nwant\n%s", got, current)
			}
		})
	}
}

func TestReportSaysWhyAPolicyChanges(t *testing.T) {
	t.Parallel()
	const differed, issuer = "the stored text differed", "sys/policies/acl/signet-issuer"
	web, legacy := twoRings[0], twoRings[1]
	next := vaultkeys.RingConfig{Name: "next", Algorithm: signer.ES384}
	type rings = []vaultkeys.RingConfig
	for name, c := range map[string]struct {
		rings     rings
		old, edit string // replaces the first old in the stored policy
		want      string
	}{
		"a new ring":                {rings: rings{web, legacy, next}, want: "gains next"},
		"a new default ring":        {rings: rings{next, legacy, web}, want: "gains next"},
		"another order":             {rings: rings{legacy, web}, want: "only comments or the order of rules differed"},
		"a removed ring":            {rings: rings{web}, want: "loses legacy"},
		"a replaced ring":           {rings: rings{next, web}, want: "gains next; loses legacy"},
		"beside a widened rule":     {rings{web, legacy, next}, `["read"]`, `["read", "delete"]`, differed},
		"beside an added rule":      {rings{web, legacy, next}, "\npath ", "\npath \"transit/export/encryption-key/web\" {\n  capabilities = [\"read\"]\n}\npath ", differed},
		"beside another key's rule": {rings{web, legacy, next}, "\npath ", "\npath \"transit/sign/other\" {\n  capabilities = [\"update\"]\n}\npath ", differed},
		"beside a wildcard":         {rings{web, legacy, next}, "\npath ", "\npath \"transit/sign/*\" {\n  capabilities = [\"update\"]\n}\npath ", differed},
		"beside an indented rule":   {rings{web, legacy, next}, "\npath ", "\n  path \"*\" { capabilities = [\"sudo\"] }\npath ", differed},
		"a rule in a removed ring":  {rings{web}, "keys/legacy\" {\n", "keys/legacy\" {\n  }\n  path \"*\" {\n", differed},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFakeVault()
			mustRun(t, f, nil)
			stored, _ := f.stored[issuer]["policy"].(string)
			f.stored[issuer]["policy"] = strings.Replace(stored, c.old, c.edit, 1)

			out := mustRun(t, f, func(cfg *vaultinit.Config) { cfg.Rings, cfg.NarrowPolicies = c.rings, true })

			note := regexp.MustCompile(`policy +signet-issuer .*`).FindString(out)
			expect.Equal(t, "row", strings.Join(strings.Fields(note), " "), "policy signet-issuer ("+c.want+")")
		})
	}
}

func TestEveryPolicyGainsANewRing(t *testing.T) {
	t.Parallel()
	for _, algorithm := range []signer.Algorithm{signer.ES384, signer.EdDSA, signer.HS256} {
		t.Run(string(algorithm), func(t *testing.T) {
			t.Parallel()
			f := newFakeVault()
			mustRun(t, f, nil)

			out := mustRun(t, f, func(c *vaultinit.Config) {
				c.Rings = slices.Concat(twoRings, []vaultkeys.RingConfig{{Name: "next", Algorithm: algorithm}})
			})

			expect.Equal(t, "policies that gain the ring", strings.Count(out, "(gains next)"), 4)
		})
	}
}
