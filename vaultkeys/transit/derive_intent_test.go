package transit_test

import (
	"context"
	"testing"

	"signet/audit"
	"signet/testutil/expect"
	"signet/vaultkeys/transit"
	"signet/vaultkeys/vaultapi"
)

// A losingVault loses every response.
type losingVault struct {
	transit.ReadWriter

	onWrite func()
}

func (v losingVault) Write(context.Context, string, any, any) (vaultapi.Meta, error) {
	v.onWrite()
	return vaultapi.Meta{}, vaultapi.ErrUnavailable
}

func TestDerivationIsRecordedBeforeItsRequest(t *testing.T) {
	var emitted, beforeRequest []audit.Record
	d := transit.Deriver{
		Vault: losingVault{onWrite: func() { beforeRequest = emitted }},
		Emit:  func(r audit.Record) { emitted = append(emitted, r) },
	}

	if _, err := d.Derive(t.Context(), "key", 2, "label"); err == nil {
		t.Error("got no error")
	}

	want := []audit.Record{{Event: audit.EventDeriving, Ring: "key", KeyVersion: 2}}
	expect.Equal(t, "records before the request", beforeRequest, want)
	expect.Equal(t, "all records", emitted, want)
}
