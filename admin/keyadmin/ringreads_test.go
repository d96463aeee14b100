package keyadmin_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"signet/admin/keyadmin"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// frozenReads is a Vault whose reads return only when ctx is done.
type frozenReads struct{ transit.ReadWriter }

func (frozenReads) Read(ctx context.Context, _ string, _ any) (vaultapi.Meta, error) {
	<-ctx.Done()
	return vaultapi.Meta{}, ctx.Err()
}

func TestFrozenVaultIsReportedAsUnavailable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.allowTimeouts()
		f.cfg.Vault = frozenReads{f.vault}
		if err := f.tryRevoke(keyadmin.RevokeOptions{Version: 1}); !errors.Is(err, vaultapi.ErrUnavailable) || errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want ErrUnavailable rather than a cancellation", err)
		}
	})
}
