package audithash_test

import (
	"testing"
	"testing/synctest"
	"time"

	"signet/admin/auditor/audithash"
	"signet/vaultkeys/vaultapi"
)

func TestRetries(t *testing.T) {
	for name, c := range map[string]struct {
		responded    bool
		err          error
		outage, most time.Duration
		wantErr      bool
	}{
		"first request":     {err: vaultapi.ErrUnavailable, outage: time.Second, most: 2 * time.Second},
		"never reachable":   {err: vaultapi.ErrUnavailable, outage: time.Hour, most: 4 * time.Second, wantErr: true},
		"failover":          {responded: true, err: vaultapi.ErrSealed, outage: 40 * time.Second, most: 43 * time.Second},
		"stays down":        {responded: true, err: vaultapi.ErrUnavailable, outage: time.Hour, most: 63 * time.Second, wantErr: true},
		"denied":            {responded: true, err: vaultapi.ErrPermissionDenied, outage: time.Second, wantErr: true},
		"the token expired": {responded: true, err: vaultapi.ErrLoginRejected, outage: time.Second, wantErr: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				h := &audithash.Hasher{Vault: &fakeVault{err: func(value string) error {
					if value == "first" || time.Since(start) >= c.outage {
						return nil
					}
					return c.err
				}}}
				if c.responded {
					if _, err := h.All(t.Context(), []string{"first"}); err != nil {
						t.Fatal(err)
					}
				}
				_, err := h.All(t.Context(), makeValues(100))
				if took := time.Since(start); (err != nil) != c.wantErr || took > c.most {
					t.Errorf("got %v after %v, want an error: %t, within %v", err, took, c.wantErr, c.most)
				}
			})
		})
	}
}
