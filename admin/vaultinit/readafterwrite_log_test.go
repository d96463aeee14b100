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

// The check after `signet init` reads the log before any replica has written it.
func TestEmptyLogIsNotTakenForLag(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()

		_, err := vaultinit.NewReadAfterWriteClient(newFakeVault()).Read(t.Context(), logHead, nil)

		expect.Equal(t, "the head is missing", errors.Is(err, vaultapi.ErrNotFound), true)
		expect.Equal(t, "time spent retrying", time.Since(start), 0)
	})
}
