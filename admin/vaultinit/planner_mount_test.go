package vaultinit_test

import (
	"strings"
	"testing"

	"signet/admin/vaultinit"
	"signet/testutil/expect"
	"signet/vaultkeys/vaultspec"
)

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
	if n := countUnhashed(f); n != len(vaultspec.UnhashedRequestKeys) {
		t.Errorf("got %d unhashed fields, want %d: %v", n, len(vaultspec.UnhashedRequestKeys), f.stored["sys/mounts"])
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
	if len(keys) != 4 {
		t.Fatalf("got unhashed fields %v, want 4", keys)
	}
	expect.Equal(t, "first unhashed fields", keys[:2], []any{"context", "input"})
}
