package mackeys_test

import (
	"context"
	"testing"
	"time"
)

// A replica that fails at startup abandons Load. Every derivation that reaches Vault must
// still be recorded by the time Close returns.
func TestCloseWaitsForDerivation(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.vault.Rotate(macKey) // so that the read has a second secret to derive
	ctx, abandon := context.WithCancel(t.Context())
	respond := make(chan struct{})
	f.vault.Hook(func(_ context.Context, op, _ string) {
		if op == "write" {
			abandon()
			<-respond
		}
	})
	if err := f.keys.Load(ctx); err == nil {
		t.Fatal("Load succeeded before Vault responded")
	}

	// The delay only gives a faulty Close the time to return early.
	time.AfterFunc(20*time.Millisecond, func() { close(respond) })
	f.keys.Close()
	recorded := len(f.records.Take(t))
	f.vault.Rotate(macKey)
	_, _, _ = f.keys.Secret(t.Context(), 3) // finishes the abandoned read, and starts another
	if sent := f.vault.Calls("write", "transit/hmac/"+macKey); recorded == 0 || sent != recorded {
		t.Errorf("Vault received %d derivations, but %d were recorded when Close returned", sent, recorded)
	}
}
