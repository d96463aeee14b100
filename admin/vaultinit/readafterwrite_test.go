package vaultinit_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"signet/admin/vaultinit"
	"signet/testutil/expect"
	"signet/vaultkeys/vaultapi"
)

// The client retries only errors that standby lag could have caused, and only for a limited
// time.
func TestReadAfterWriteRetries(t *testing.T) {
	t.Parallel()
	apiError := func(text string) error { return &vaultapi.Error{Status: 400, Messages: []string{text}} }

	for name, c := range map[string]struct {
		path      string
		err       error
		wantRetry bool
	}{
		"missing mount":       {"transit/keys/a", vaultapi.ErrNotMounted, true},
		"missing auth method": {"sys/auth/approle/tune", apiError(`tune of path "auth/approle/" failed: no mount entry found`), true},
		"missing role":        {"auth/approle/role/a/secret-id", apiError(`role "a" does not exist`), true},
		"unreplicated token":  {"auth/token/lookup-self", vaultapi.ErrPermissionDenied, true},
		"rejected login":      {"auth/token/lookup-self", vaultapi.ErrLoginRejected, true},
		"policy denial":       {"transit/sign/a", vaultapi.ErrPermissionDenied, false},
		"missing key version": {"transit/hmac/a", apiError("key version does not exist"), false},
		"Vault unavailable":   {"transit/keys/a", vaultapi.ErrUnavailable, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeVault()
			f.fail["write "+c.path] = c.err
			start := time.Now()
			_, err := vaultinit.NewReadAfterWriteClient(f).Write(t.Context(), c.path, nil, nil)

			took := time.Since(start)
			if !errors.Is(err, c.err) {
				t.Errorf("%s: got %v, want %v", name, err, c.err)
			}
			expect.Equal(t, name+": retried", took > 0, c.wantRetry)
			if took > 16*time.Second {
				t.Errorf("%s: took %s, want at most 16s", name, took)
			}
		})
	}
}
