package vaultlog_test

import (
	"bytes"
	"testing"

	"signet/auditor/vaultlog"
	"signet/auditor/vaultlog/vaultlogtest"
	"signet/testutil/expect"
)

// Vault may be able to hash values for only one of the devices.
func TestRequestWithoutResponseKeepsEveryCopy(t *testing.T) {
	var text bytes.Buffer
	for _, unhashed := range [][]string{nil, unhashedKeys} {
		err := vaultlogtest.New(&text, vaultlogtest.Config{Unhashed: unhashed}).Write(vaultlogtest.Batch{
			Time: noon, Key: "key", Items: []vaultlogtest.Item{{Input: "YQ=="}}, ResponseLost: true,
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	all, _ := scanText(t, text.Bytes(), vaultlog.Filter{})
	if len(all) != 2 {
		t.Fatalf("got %d entries, want 2", len(all))
	}
	expect.Equal(t, "entries[0].Duplicate", all[0].Duplicate, false)
	expect.Equal(t, "entries[1].Duplicate", all[1].Duplicate, true)
	if all[0].items[0].input == all[1].items[0].input {
		t.Errorf("the duplicate has the same input %q, want the other device's", all[0].items[0].input)
	}
}
