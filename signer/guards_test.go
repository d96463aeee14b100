package signer_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"signet/audit"
	"signet/signer"
	"signet/signer/signertest"
)

// An emptyBackend reports success without signing.
type emptyBackend struct{ signer.Backend }

func (emptyBackend) Sign(context.Context, *signer.Request) ([]byte, error) { return nil, nil }

func TestEmptySignatureYieldsNoToken(t *testing.T) {
	t.Parallel()
	s := signer.New(signer.Config{Keys: signertest.New(signertest.Ring{Name: "main"}), Backend: emptyBackend{}, Issuer: testIssuer, MaxTTL: maxTTL, Now: testNow})
	_, err := s.Sign(t.Context(), "main", testClaims(), audit.Record{})
	if !errors.Is(err, signer.ErrUnavailable) || !strings.Contains(err.Error(), "empty signature") {
		t.Errorf("got %v, want ErrUnavailable for the empty signature", err)
	}
}
