package keycache

import (
	"bytes"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"signet/signer"
	"signet/testutil"
	"signet/testutil/acltest"
	"signet/testutil/realtest"
	"signet/vaultkeys"
)

func TestWriteSucceedsIfACLCannotBeKept(t *testing.T) {
	if acltest.InNamespace() {
		key := newPublicKey(t)
		key.Ring = "es"
		if err := write("jwks.json", vaultkeys.KeySet{Keys: []signer.Key{key}, ReadAt: time.Now()}); err != nil {
			t.Fatal(err)
		}
		return
	}
	path := testutil.TempFile(t, "jwks.json", "outdated")
	acltest.ShareWithStranger(t, path)
	if output, err := acltest.RunInNamespace(t, filepath.Dir(path)); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	if cached, err := read(path); err != nil || len(cached.keys) != 1 {
		t.Errorf("got %d keys and the error %v, want 1 key", len(cached.keys), err)
	}
}

func TestWriteInheritsDefaultACL(t *testing.T) {
	path := testutil.TempFile(t, "jwks.json", "outdated")
	if err := os.Chmod(path, 0o640); err != nil {
		t.Fatal(err)
	}
	want := acltest.Encode(os.Getuid()+1, 4)
	realtest.Need(t, syscall.Setxattr(filepath.Dir(path), "system.posix_acl_default", want, 0) == nil, "a POSIX ACL that names another user")
	if err := write(path, vaultkeys.KeySet{}); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, len(want))
	if _, err := syscall.Getxattr(path, acltest.Attribute, got); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got ACL %x, %v, want %x", got, err, want)
	}
}
