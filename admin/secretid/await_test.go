package secretid_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"signet/admin/secretid"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

type failingLookups struct {
	transit.ReadWriter

	err error
}

func (f failingLookups) Write(context.Context, string, any, any) (vaultapi.Meta, error) {
	return vaultapi.Meta{}, f.err
}

func TestAwaitGivesUp(t *testing.T) {
	t.Parallel()
	for err, want := range map[error]time.Duration{
		vaultapi.ErrNotFound:         15 * time.Second,
		vaultapi.ErrPermissionDenied: 0,
	} {
		t.Run(err.Error(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				secretid.Await(t.Context(), failingLookups{err: err}, "auth/approle/role/a", "secret")
				if got := time.Since(start); got != want {
					t.Errorf("waited %s, want %s", got, want)
				}
			})
		})
	}
}
