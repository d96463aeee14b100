package vaultinit_test

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"signet/admin/vaultinit"
	"signet/signer"
	"signet/testutil"
	"signet/vaultkeys"
)

var update = flag.Bool("update", false, "regenerate deploy/vault")

// Operators copy the files in deploy/vault, so they must match the templates.
func TestDeployedPolicies(t *testing.T) {
	policies, err := vaultinit.Policies(vaultinit.Config{Rings: []vaultkeys.RingConfig{{Name: "signet-es256", Algorithm: signer.ES256}}})
	if err != nil {
		t.Fatal(err)
	}
	if len(policies) != 3 {
		t.Fatalf("got %d policies, want 3", len(policies))
	}
	// The example policy for key operators also includes an HS256 ring, to show the rules
	// for such a ring.
	keyOperator, err := vaultinit.KeyOperatorPolicy(vaultinit.Config{Rings: []vaultkeys.RingConfig{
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
			t.Fatalf("%v; run go test ./admin/vaultinit -update", err)
		}
		if string(onDisk) != p.Text {
			t.Errorf("%s is out of date; run go test ./admin/vaultinit -update. Want:\n%s", file, p.Text)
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
	policies, err := vaultinit.Policies(vaultinit.Config{Mount: "engine", MACKey: "macs", Rings: rings})
	if err != nil {
		t.Fatal(err)
	}
	issuer := policies[0]
	blocks := pathBlocks(t, issuer.Text)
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

func withDedicatedMount(c *vaultinit.Config) { c.DedicatedMount = true }

func TestDedicatedMount(t *testing.T) {
	f := newFakeVault()
	mustRun(t, f, nil)
	if out := mustRun(t, f, withDedicatedMount); !strings.Contains(out, "changed      audit log      sys/mounts/transit/tune (unhashed: input, reference, key_version)") {
		t.Errorf("the report lacks the audit log change:\n%s", out)
	}
	wantWrites(t, f, "sys/mounts/transit/tune")
	mustRun(t, f, withDedicatedMount)
	wantWrites(t, f)
	mustRun(t, f, nil)
	wantWrites(t, f)
}

func TestDedicatedMountOnFirstRun(t *testing.T) {
	f := newFakeVault()
	mustRun(t, f, withDedicatedMount)
	if f.writes[0] != "sys/mounts/transit" || f.writes[1] != "sys/mounts/transit/tune" {
		t.Errorf("got writes %v, want the mount and then its tuning", f.writes)
	}
}

// When Run creates an engine at a custom path, it configures the engine to log request
// fields unhashed. It leaves an existing engine unchanged.
func TestCustomMount(t *testing.T) {
	withCustomMount := func(c *vaultinit.Config) { c.Mount = "signet" }
	countUnhashed := func(f *fakeVault) int {
		mount, _ := f.stored["sys/mounts"]["signet/"].(map[string]any)
		config, _ := mount["config"].(map[string]any)
		keys, _ := config["audit_non_hmac_request_keys"].([]any)
		return len(keys)
	}
	f := newFakeVault()
	out := mustRun(t, f, withCustomMount)
	if n := countUnhashed(f); n != len(vaultinit.UnhashedRequestKeys) {
		t.Errorf("got %d unhashed fields, want %d: %v", n, len(vaultinit.UnhashedRequestKeys), f.stored["sys/mounts"])
	}
	if !strings.Contains(out, "unhashed in Vault's audit log: input, reference, key_version") {
		t.Errorf("the report does not list the unhashed fields:\n%s", out)
	}
	f = newFakeVault()
	f.store("sys/mounts/signet", map[string]any{"type": "transit"})
	mustRun(t, f, withCustomMount)
	if countUnhashed(f) != 0 {
		t.Error("the existing engine was changed")
	}
}

func TestDedicatedMountKeepsExistingFields(t *testing.T) {
	f := newFakeVault()
	mustRun(t, f, nil)
	f.store("sys/mounts/transit/tune", map[string]any{"audit_non_hmac_request_keys": []any{"context", "input"}})
	mustRun(t, f, withDedicatedMount)
	mount, _ := f.stored["sys/mounts"]["transit/"].(map[string]any)
	config, _ := mount["config"].(map[string]any)
	keys, _ := config["audit_non_hmac_request_keys"].([]any)
	// The two existing fields are kept, and the two missing ones are added.
	if len(keys) != 4 || keys[0] != "context" || keys[1] != "input" {
		t.Errorf("got unhashed fields %v, want context, input and two more", keys)
	}
}

// KnownPolicies must include the policies that earlier releases wrote. Otherwise `signet
// audit reconcile` would report those writes as misuse. When you change a template, keep
// the old version in templates/released.
func TestReleasedPolicies(t *testing.T) {
	cfg := vaultinit.Config{Rings: []vaultkeys.RingConfig{{Name: "signet-es256", Algorithm: signer.ES256}}}
	// KnownPolicies must include them even if a ring has since been added at either end of
	// the ring list.
	added := []vaultkeys.RingConfig{{Name: "added", Algorithm: signer.EdDSA}}
	checkReleasedPolicies(t, vaultinit.Config{Rings: slices.Concat(cfg.Rings, added)})
	checkReleasedPolicies(t, vaultinit.Config{Rings: slices.Concat(added, cfg.Rings)})
}

func checkReleasedPolicies(t *testing.T, cfg vaultinit.Config) {
	t.Helper()
	knownPolicies, err := vaultinit.KnownPolicies(cfg)
	if err != nil {
		t.Fatal(err)
	}
	for file, name := range map[string]string{
		"issuer": "signet-issuer", "keeper": "signet-keeper", "auditor": "signet-auditor", "auditor.2": "signet-auditor",
	} {
		text := testutil.ReadFile(t, "testdata/released/"+file+".hcl")
		if !slices.Contains(knownPolicies, vaultinit.Policy{Name: name, Text: string(text)}) {
			t.Errorf("KnownPolicies lacks a version of %s from an earlier release", name)
		}
	}
}
