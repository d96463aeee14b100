package revocationlog

import (
	"errors"
	"testing"

	"signet/vaultkeys/vaultapi"
)

func TestStatusPrefersTheErrorThatHasARemedy(t *testing.T) {
	for name, c := range map[string]struct{ read, write, want error }{
		"only the write has failed": {nil, vaultapi.ErrSealed, vaultapi.ErrSealed},
		"the write has a remedy":    {vaultapi.ErrSealed, vaultapi.ErrPermissionDenied, vaultapi.ErrPermissionDenied},
		"the read has a remedy":     {ErrUnreadable, vaultapi.ErrSealed, ErrUnreadable},
	} {
		t.Run(name, func(t *testing.T) {
			if err := (Status{ReadErr: c.read, WriteErr: c.write}).Err(); !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
		})
	}
}
