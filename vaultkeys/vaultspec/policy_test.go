package vaultspec_test

import (
	"flag"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"signet/signer"
	"signet/testutil/expect"
	"signet/vaultkeys"
	"signet/vaultkeys/vaultspec"
)

var update = flag.Bool("update", false, "regenerate deploy/vault")

// Operators copy the files in deploy/vault, so they must match the templates.
func TestDeployedPolicies(t *testing.T) {
	policies, err := vaultspec.Policies(vaultspec.Spec{Rings: []vaultkeys.RingConfig{{Name: "signet-es256", Algorithm: signer.ES256}}})
	if err != nil {
		t.Fatal(err)
	}
	if len(policies) != 3 {
		t.Fatalf("got %d policies, want 3", len(policies))
	}

	// The example policy for key operators also includes an HS256 ring, to show the rules
	// for such a ring.
	keyOperator, err := vaultspec.KeyOperatorPolicy(vaultspec.Spec{Rings: []vaultkeys.RingConfig{
		{Name: "signet-es256", Algorithm: signer.ES256}, {Name: "signet-hs256", Algorithm: signer.HS256},
	}})
	if err != nil {
		t.Fatal(err)
	}

	for _, p := range append(policies, keyOperator) {
		file := filepath.Join("..", "..", "deploy", "vault", strings.TrimPrefix(p.Name, "signet-")+".hcl")
		if *update {
			if err := os.WriteFile(file, []byte(p.Text), 0o644); err != nil {
				t.Fatal(err)
			}
		}

		onDisk, err := os.ReadFile(file)
		if err != nil {
			t.Fatalf("%v; run go test ./vaultkeys/vaultspec -update", err)
		}
		if string(onDisk) != p.Text {
			t.Errorf("%s is out of date; run go test ./vaultkeys/vaultspec -update. Want:\n%s", file, p.Text)
		}
	}
}

func TestIssuerWritesOnlyToItsRings(t *testing.T) {
	var rings []vaultkeys.RingConfig
	writable := []string{"auth/token/renew-self", "auth/token/revoke-self", "sys/capabilities-self", "engine/hmac/macs"}
	for _, alg := range signer.Algorithms() {
		name := "r-" + strings.ToLower(string(alg))
		rings = append(rings, vaultkeys.RingConfig{Name: name, Algorithm: alg, RSABits: 4096})
		if alg.Symmetric() {
			writable = append(writable, "engine/hmac/"+name, "engine/verify/"+name)
		} else {
			writable = append(writable, "engine/sign/"+name)
		}
	}
	policies, err := vaultspec.Policies(vaultspec.Spec{Mount: "engine", MACKey: "macs", Rings: rings})
	if err != nil {
		t.Fatal(err)
	}
	issuer := policies[0]
	blocks := pathBlocks(t, issuer.Text)
	delete(blocks, "signet-revocations/data/log/*") // not in the transit engine
	for path, block := range blocks {
		got := strings.Contains(block, `"update"`)
		if want := slices.Contains(writable, path); got != want {
			t.Errorf("%s: got writable %v, want %v", path, got, want)
		}
		for _, capability := range []string{"create", "delete", "sudo", "list", "patch"} {
			if strings.Contains(block, `"`+capability+`"`) {
				t.Errorf("%s allows %s", path, capability)
			}
		}
	}
	for _, path := range writable {
		if blocks[path] == "" {
			t.Errorf("the issuer policy lacks %s", path)
		}
	}

	for _, r := range rings {
		for _, p := range policies {
			if pathBlocks(t, p.Text)["engine/keys/"+r.Name] == "" {
				t.Errorf("%s cannot read %s", p.Name, r.Name)
			}
		}
	}
	for path, params := range map[string][]string{
		"engine/sign/r-es512":   {`"hash_algorithm"       = ["sha2-512"]`, `"prehashed"            = ["true"]`},
		"engine/sign/r-ps384":   {`"salt_length"          = ["hash"]`, `"signature_algorithm"  = ["pss"]`, `"hash_algorithm"       = ["sha2-384"]`},
		"engine/sign/r-rs256":   {`"signature_algorithm"  = ["pkcs1v15"]`},
		"engine/sign/r-eddsa":   {`required_parameters = ["key_version", "marshaling_algorithm"]`},
		"engine/hmac/r-hs256":   {`"algorithm"   = ["sha2-256"]`, `"input"       = ["c2lnbmV0LWtpZA=="]`}, // base64 of signet-kid
		"engine/verify/r-hs256": {`"hmac"           = ["vault:v*"]`},
	} {
		for _, param := range params {
			if !strings.Contains(blocks[path], param) {
				t.Errorf("%s lacks %s:\n%s", path, param, blocks[path])
			}
		}
	}
}

// pathBlocks splits a policy into its path blocks. It fails the test if a path appears
// twice, because Vault would merge the two blocks into a weaker rule.
func pathBlocks(t *testing.T, text string) map[string]string {
	t.Helper()
	out := map[string]string{}
	for _, block := range strings.Split("\n"+text, "\npath \"")[1:] {
		path, rest, _ := strings.Cut(block, "\"")
		if out[path] != "" {
			t.Errorf("duplicate path %s", path)
		}
		out[path], _, _ = strings.Cut(rest, "\n}\n")
	}
	return out
}

func TestIssuerCannotPrehashMLDSA(t *testing.T) {
	policies, err := vaultspec.Policies(vaultspec.Spec{Rings: []vaultkeys.RingConfig{{Name: "pq", Algorithm: signer.MLDSA65}}})
	if err != nil {
		t.Fatal(err)
	}
	allowed, denied, _ := strings.Cut(strings.Join(strings.Fields(policies[0].Rule("transit/sign/pq")), " "), "denied_parameters")
	for _, name := range []string{"prehashed", "hash_algorithm"} {
		if strings.Contains(allowed, name) || !strings.Contains(denied, `"`+name+`" = []`) {
			t.Errorf("%s is not denied: %s denied_parameters %s", name, allowed, denied)
		}
	}
}

func TestKeeperCannotSignOrExport(t *testing.T) {
	rings := []vaultkeys.RingConfig{{Name: "es", Algorithm: signer.ES256}, {Name: "hs", Algorithm: signer.HS256}}
	want := []string{"auth/token/lookup-self", "auth/token/renew-self", "auth/token/revoke-self", "sys/capabilities-self"}
	for _, r := range rings {
		key := "transit/keys/" + r.Name
		want = append(want, key, key+"/config", key+"/rotate", key+"/trim")
	}

	policies, err := vaultspec.Policies(vaultspec.Spec{Rings: rings})
	if err != nil {
		t.Fatal(err)
	}
	keeper := policies[1]
	blocks := pathBlocks(t, keeper.Text)

	expect.Equal(t, "paths of "+keeper.Name, slices.Sorted(maps.Keys(blocks)), want)
	parameter := regexp.MustCompile(`(?m)^ *"(.+?)" *=`)
	for _, r := range rings {
		// Without allowed_parameters, Vault would also accept exportable=true.
		_, rest, _ := strings.Cut(blocks["transit/keys/"+r.Name+"/config"], "allowed_parameters")
		allowed, _, _ := strings.Cut(rest, "}")
		var names []string
		for _, match := range parameter.FindAllStringSubmatch(allowed, -1) {
			names = append(names, match[1])
		}
		expect.Equal(t, "settings of "+r.Name, names, []string{"min_decryption_version", "min_encryption_version"})
	}
}
